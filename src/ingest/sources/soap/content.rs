//! The result of parsing a SOAP response.

use errors::Fault;
use formats::xml::Document;

/// The content of a SOAP response.
pub enum SoapResponse {
    Document(Document),
    /// The response has nothing at the `payload` path, or its list is null. This means either the end of the pages, or else the
    /// enclosed error.
    Blank(Fault),
    /// A failure reported by the service. `permanent` is true if the request is at fault, so that a retry will not help.
    Fault {
        permanent: bool,
        fault: Fault,
    },
}
