//! Headers, boundaries and ids have the shapes that CXF, Axis2, Metro and WCF produce.

use super::*;

const ROOT: &str = "Content-Type: application/xop+xml; charset=UTF-8; type=\"text/xml\"\r\nContent-Transfer-Encoding: binary";
/// Contains a line that starts like a boundary, and ends with a line break.
const PHOTO: &[u8] = b"\xff\x00\r\n--uuid:7+id=10\r\n\r\n";

fn multipart_body(boundary: &str, parts: &[(&str, &[u8])]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (head, body) in parts {
        bytes.extend_from_slice(format!("\r\n--{boundary}\r\n{head}\r\n\r\n").as_bytes());
        bytes.extend_from_slice(body);
    }
    bytes.extend_from_slice(format!("\r\n--{boundary}--").as_bytes());
    bytes
}

/// Returns the envelope, or the error code.
fn read(content_type: &str, bytes: &[u8]) -> String {
    envelope(content_type, bytes).map_or_else(|fault| fault.code.to_string(), |text| String::from_utf8(text.to_vec()).unwrap())
}

#[test]
fn mtom_attachments_are_inlined_into_the_envelope() {
    let cases = [
        (
            r#"type="application/xop+xml"; boundary="uuid:7"; start="<root.message@cxf.apache.org>"; start-info="text/xml""#,
            ("uuid:7", "root.message@cxf.apache.org", "7-1@http://svc/"),
            r#"<xop:Include xmlns:xop="x" href="cid:7-1@http%3A%2F%2Fsvc%2F"/>"#,
        ),
        (
            r#"boundary=MIMEBoundaryurn_uuid_7; type="application/xop+xml"; start="0.urn:uuid:8@apache.org";"#,
            ("MIMEBoundaryurn_uuid_7", "0.urn:uuid:8@apache.org", "1.urn:uuid:9@apache.org"),
            r#"<xop:Include href="cid:1.urn:uuid:9@apache.org" xmlns:xop="x" />"#,
        ),
        (
            r#"start-info="application/soap+xml;action=\"a;start=b\"";start="<rootpart*7@jaxws>";Boundary="----=_Part_7""#,
            ("----=_Part_7", "rootpart*7@jaxws", "8%40@jaxws"),
            "\n <Include xmlns='x' href='cid:8%40@jaxws'>\n</Include>\n",
        ),
        (
            r#"type="application/xop+xml";start="<http://tempuri.org/0>";boundary="uuid:7+id=1";start-info="text/xml""#,
            ("uuid:7+id=1", "http://tempuri.org/0", "http://tempuri.org/1/6+3"),
            r#"<xop:Include href="cid:http%3A%2F%2Ftempuri.org%2F1%2F6+3" xmlns:xop="x"/>"#,
        ),
    ];
    let around = |photo: &str| format!("<r><n>王一</n><p>{photo}</p><![CDATA[<Include href='cid:0'/>]]><Include>1</Include></r>");
    for (parameters, (boundary, root, photo), include) in cases {
        let (root, photo, text) = (format!("{ROOT}\r\nContent-ID: <{root}>"), format!("Content-Id: <{photo}>"), around(include));
        let (root, photo) = ((root.as_str(), text.as_bytes()), (photo.as_str(), PHOTO));
        let (content_type, expected) = (format!("multipart/related; {parameters}"), around(&STANDARD.encode(PHOTO)));
        assert_eq!(read(&content_type, &multipart_body(boundary, &[photo, root])), expected, "{boundary}");
        assert_eq!(read("", &multipart_body(boundary, &[root, photo])), expected, "{boundary}, from a file");
    }
}

#[test]
fn root_part_has_its_own_charset_and_transfer_encoding() {
    let (gbk, _, _) = encoding_rs::GBK.encode("<?xml version='1.0' encoding='GBK'?><r>王一</r>");
    let head = "Content-Type: application/xop+xml; type=\"text/xml; charset=utf-8\";\r\n\tcharset=GBK";
    assert_eq!(read("", &multipart_body("b", &[(head, &*gbk)])), "<r>王一</r>");
    let late = [b"\r\n".as_slice(), &*gbk].concat();
    assert_eq!(read("", &multipart_body("b", &[(head, late.as_slice())])), "<r>王一</r>");
    assert_eq!(read("", &multipart_body("b", &[(head, "<r>王一</r>".as_bytes())])), formats::ENCODING.to_string());
    let wide: Vec<u8> = "\u{feff}<r>王一</r>".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(read("", &multipart_body("b", &[("Content-Type: text/xml;charset=utf-16", wide.as_slice())])), "<r>王一</r>");
    assert_eq!(read("a/b; boundary=b", b"preamble\n--b\nContent-Transfer-Encoding: BASE64\n\nPHIv\nPg==\n--b--\n"), "<r/>");
    // Python's `email` writes a long line this way.
    let printable = b"--b\nContent-Transfer-Encoding: quoted-printable\n\n<r =\na=3D'1'>=E7=8E=8B=E4=B8=80</=\r\nr>=\n--b--\n";
    assert_eq!(read("a/b; boundary=b", printable), "<r a='1'>王一</r>");
    for content_type in ["text/xml; charset=utf-8", "multipart/related; boundary=b"] {
        assert_eq!(read(content_type, b"<r/>"), "<r/>");
    }
}

#[test]
fn missing_or_oversized_parts_are_rejected() {
    let include = "<p><Include href='cid:1'/></p>";
    let with = |times: usize, head: &str, photo: &[u8]| {
        let text = format!("<r>{}</r>", include.repeat(times));
        multipart_body("b", &[(ROOT, text.as_bytes()), (head, photo)])
    };
    let whole = with(1, "Content-ID: <1>", b"abc");
    assert_eq!(read("", &whole), "<r><p>YWJj</p></r>");
    let printable = with(1, "Content-ID: <1>\r\nContent-Transfer-Encoding: quoted-printable", b"=4x");
    for broken in [whole[..whole.len() - 8].to_vec(), with(1, "Content-ID: <2>", b"abc"), printable] {
        assert_eq!(read("", &broken), "CH-3463");
    }
    for times in [7, 1000] {
        assert_eq!(read("", &with(times, "Content-ID: <1>", &vec![0; BODY_LIMIT / 8])), "CH-2081");
    }
}
