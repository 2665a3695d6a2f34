//! Writes SOAP responses, one file per page: a UTF-8 envelope with a second XML document in CDATA.
//!
//! The inner document declares GBK although it is UTF-8 like the envelope, as services of that time did.

use std::path::{Path, PathBuf};

use quick_xml::escape::partial_escape;

use crate::error::Error;

/// Records per page.
pub const PAGE: u64 = 100;
/// Placeholder for the total, until it is known.
const TOTAL: &str = "@total@";

/// A writer for the response pages of one SOAP operation.
pub struct SoapPageWriter {
    folder: PathBuf,
    operation: &'static str,
    records: String,
    count: u64,
    total: u64,
    files: Vec<PathBuf>,
}

impl SoapPageWriter {
    /// Creates a writer for the paged SOAP responses of `operation`. Each page becomes a file in `folder`, named like
    /// `<operation>.00001.xml`.
    pub fn new(folder: &Path, operation: &'static str) -> Self {
        let folder = folder.to_owned();
        Self { folder, operation, records: String::new(), count: 0, total: 0, files: Vec::new() }
    }

    /// Returns the file name of the SOAP response page that is being filled, such as `<operation>.00001.xml`.
    pub fn file(&self) -> String {
        format!("{}.{:05}.xml", self.operation, self.files.len() + 1)
    }

    /// Adds a record of name and value pairs, and returns its 1-based number on the page. Writes the page when it is full.
    ///
    /// # Errors
    /// The page cannot be written.
    pub fn push(&mut self, fields: &[(&str, &str)]) -> Result<u64, Error> {
        self.records.push_str("<row>");
        for (name, text) in fields {
            self.records.push_str(&format!("<{name}>{}</{name}>", partial_escape(*text)));
        }
        self.records.push_str("</row>");
        self.count += 1;
        self.total += 1;
        let row = self.count;
        if self.count == PAGE {
            self.flush()?;
        }
        Ok(row)
    }

    /// Writes the last SOAP response page, then rewrites every page file to fill in the total row count. An operation without
    /// rows gets one empty page.
    ///
    /// # Errors
    /// A page cannot be written.
    pub fn finish(mut self) -> Result<(), Error> {
        if self.count > 0 || self.files.is_empty() {
            self.flush()?;
        }
        for path in &self.files {
            let text = std::fs::read_to_string(path).map_err(Error::file(path))?;
            std::fs::write(path, text.replace(TOTAL, &self.total.to_string())).map_err(Error::file(path))?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        let path = self.folder.join(self.file());
        let text = page(self.operation, self.files.len() + 1, TOTAL, &self.records);
        std::fs::write(&path, text).map_err(Error::file(&path))?;
        self.files.push(path);
        self.records.clear();
        self.count = 0;
        Ok(())
    }
}

/// Renders the SOAP response of `operation` for the 1-based page `number`. `records` is the page's `<row>` elements as XML, and
/// `total` is the row count of all pages.
pub fn page(operation: &str, number: usize, total: &str, records: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <soapenv:Envelope xmlns:soapenv=\"http://schemas.xmlsoap.org/soap/envelope/\" \
         xmlns:xsd=\"http://www.w3.org/2001/XMLSchema\" xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"><soapenv:Body>\
         <ns1:{operation}Response xmlns:ns1=\"urn:ws\"><return xsi:type=\"xsd:string\"><![CDATA[\
         <?xml version=\"1.0\" encoding=\"GBK\"?>\n<response><returnCode>00000</returnCode><returnMsg>成功</returnMsg>\
         <pageNo>{number}</pageNo><pageSize>{PAGE}</pageSize><total>{total}</total><list>{records}</list></response>\
         ]]></return></ns1:{operation}Response></soapenv:Body></soapenv:Envelope>\n"
    )
}
