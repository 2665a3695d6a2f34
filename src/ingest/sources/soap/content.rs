//! The result of parsing a SOAP response.

use errors::Fault;
use formats::xml::Document;

/// The content of a SOAP response.
pub enum SoapResponse {
    Document(Document),
    /// There is nothing at `payload`, or the list is null. This is either the end of the pages or the given error.
    Blank(Fault),
    /// A failure reported by the service. `permanent` is true if the request is at fault, so that a retry will not help.
    Fault {
        permanent: bool,
        fault: Fault,
    },
}
