//! Verifies the trailer (control line) at the end of a CSV file: its row count and MD5 checksum.

use std::io::{Read, SeekFrom};

use md5::{Digest, Md5};

use super::{Csv, TRAILER, record::Record};
use crate::{Input, read_failed_error};
use errors::Fault;

impl Csv {
    /// Checks a CSV file's trailer `EOF,count,md5` against `count`, the number of data records read, and the MD5 of every byte
    /// before that line. Fails on a mismatch, or if `line` is `None`.
    pub(super) fn check_trailer(&self, line: Option<&Record>, count: u64, input: &mut dyn Input) -> Result<(), Vec<Fault>> {
        let form = "`EOF,<number of data rows>,<MD5 of all bytes before this line>`";
        let Some(line) = line else {
            let hint = "the file may be truncated, ask the sender to resend it";
            return Err(vec![
                Fault::new(TRAILER, "the trailer line at the end of the file is missing").expected(form).hint(hint),
            ]);
        };
        let text = String::from_utf8_lossy(&line.bytes);
        let parts: Vec<&str> = text.split([',', char::from(self.delimiter)]).map(str::trim).collect();
        let at_line = |fault: Fault| fault.at_row(line.number);
        let [_, declared, digest] = parts[..] else {
            return Err(vec![at_line(Fault::new(TRAILER, "the trailer line is malformed").expected(form))]);
        };
        let mut faults = Vec::new();
        if declared.parse() != Ok(count) {
            let fault =
                Fault::new(TRAILER, format!("the file has {count} data rows, but its trailer line declares a different count"));
            faults.push(at_line(fault.expected("the row count in the trailer line")));
        }
        let actual = md5_of(input, line.offset).map_err(|error| vec![read_failed_error(&error)])?;
        if !digest.eq_ignore_ascii_case(&actual) {
            let fault = Fault::new(TRAILER, "the MD5 of the file does not match its trailer line");
            faults.push(at_line(
                fault.hint("the file was modified or truncated after it was written, ask the sender to resend it"),
            ));
        }
        if faults.is_empty() { Ok(()) } else { Err(faults) }
    }
}

fn md5_of(input: &mut dyn Input, length: u64) -> std::io::Result<String> {
    input.seek(SeekFrom::Start(0))?;
    let mut hash = Md5::new();
    let mut buffer = vec![0; 64 * 1024];
    let mut rest = input.take(length);
    loop {
        let read = rest.read(&mut buffer)?;
        if read == 0 {
            return Ok(hex::encode(hash.finalize()));
        }
        hash.update(&buffer[..read]);
    }
}
