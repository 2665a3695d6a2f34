//! Generates the WSDL from which hospital systems build their client stubs. Every operation has the same four string
//! parameters.

use quick_xml::escape::escape;

use super::NAMESPACE;
use settlement::institution_api::InstitutionCall;

/// Returns a WSDL 1.1 document for the service URL `address`, in wrapped document style, with SOAP 1.1 and 1.2 bindings.
pub(super) fn document(address: &str) -> String {
    let every = |line: fn(&str) -> String| InstitutionCall::NAMES.iter().map(|(name, _)| line(name)).collect::<String>();
    let binding = |kind: &str, prefix: &str| {
        let operations: String = InstitutionCall::NAMES
            .iter()
            .map(|(name, _)| {
                let body = format!("<{prefix}:body use=\"literal\"/>");
                format!(
                    "<wsdl:operation name=\"{name}\"><{prefix}:operation soapAction=\"{NAMESPACE}/{name}\" style=\"document\"/>\
                     <wsdl:input>{body}</wsdl:input><wsdl:output>{body}</wsdl:output></wsdl:operation>"
                )
            })
            .collect();
        format!(
            "<wsdl:binding name=\"MedAid{kind}\" type=\"tns:MedAid\">\
             <{prefix}:binding style=\"document\" transport=\"http://schemas.xmlsoap.org/soap/http\"/>{operations}</wsdl:binding>"
        )
    };
    let address = escape(address);
    let port = |kind: &str, prefix: &str| {
        format!(
            "<wsdl:port name=\"MedAid{kind}\" binding=\"tns:MedAid{kind}\"><{prefix}:address location=\"{address}\"/></wsdl:port>"
        )
    };
    [
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<wsdl:definitions name=\"MedAid\" targetNamespace=\"{NAMESPACE}\" xmlns:tns=\"{NAMESPACE}\" \
             xmlns:wsdl=\"http://schemas.xmlsoap.org/wsdl/\" xmlns:soap=\"http://schemas.xmlsoap.org/wsdl/soap/\" \
             xmlns:soap12=\"http://schemas.xmlsoap.org/wsdl/soap12/\" xmlns:xsd=\"http://www.w3.org/2001/XMLSchema\">\
             <wsdl:types><xsd:schema targetNamespace=\"{NAMESPACE}\" elementFormDefault=\"unqualified\">"
        ),
        every(element),
        "</xsd:schema></wsdl:types>".to_owned(),
        every(messages),
        "<wsdl:portType name=\"MedAid\">".to_owned(),
        every(operation),
        "</wsdl:portType>".to_owned(),
        binding("Soap11", "soap"),
        binding("Soap12", "soap12"),
        format!("<wsdl:service name=\"MedAidService\">{}{}</wsdl:service></wsdl:definitions>", port("Soap11", "soap"), port("Soap12", "soap12")),
    ]
    .concat()
}

fn element(name: &str) -> String {
    let text = |name: &str| format!("<xsd:element name=\"{name}\" type=\"xsd:string\"/>");
    let wrapped = |name: &str, inner: String| {
        format!(
            "<xsd:element name=\"{name}\"><xsd:complexType><xsd:sequence>{inner}</xsd:sequence></xsd:complexType></xsd:element>"
        )
    };
    let given = ["hospitalId", "timestamp", "sign", "request"].map(text).concat();
    wrapped(name, given) + &wrapped(&format!("{name}Response"), text("return"))
}

fn messages(name: &str) -> String {
    let message = |name: &str| {
        format!("<wsdl:message name=\"{name}\"><wsdl:part name=\"parameters\" element=\"tns:{name}\"/></wsdl:message>")
    };
    message(name) + &message(&format!("{name}Response"))
}

fn operation(name: &str) -> String {
    format!(
        "<wsdl:operation name=\"{name}\"><wsdl:input message=\"tns:{name}\"/><wsdl:output message=\"tns:{name}Response\"/></wsdl:operation>"
    )
}
