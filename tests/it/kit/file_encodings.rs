//! The hub's own files, with the encodings and side files that other machines' editors and archivers produce.

use super::*;

/// Saves all settings, partners, rules, schemas and one adapter with `save`, and returns the output of several commands.
fn read_after(save: fn(&str) -> Vec<u8>) -> Vec<String> {
    let dir = workspace(&[]);
    copy(Path::new("adapters/hotline"), &dir.path().join("adapters/hotline"));
    fs::write(dir.path().join("own.toml"), "[paths]\ninbox = \"民政收件\"\n").unwrap();
    for file in files_below(dir.path()).iter().filter(|file| !file.parent().unwrap().ends_with("samples")) {
        fs::write(file, save(&fs::read_to_string(file).unwrap())).unwrap();
        fs::write(file.with_file_name(format!("._{}", file.file_name().unwrap().display())), b"\0\x05\x16\x07").unwrap();
    }
    let run = |arguments: &str| {
        let done =
            program::command(&["--config", "own.toml"]).args(arguments.split(' ')).current_dir(dir.path()).output().unwrap();
        assert!(done.status.success(), "{arguments}: {}", String::from_utf8_lossy(&done.stderr));
        String::from_utf8(done.stdout).unwrap().replace(dir.path().to_str().unwrap(), "")
    };
    ["config print --origin -o json", "partner list -o json", "check", "adapter test hotline -o json"].map(run).into()
}

#[test]
fn files_are_read_the_same_in_every_encoding() {
    let plain = read_after(|text| text.into());
    assert!(plain[0].contains("民政收件"));
    assert_eq!(read_after(|text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into()), plain);
    assert_eq!(read_after(|text| GB18030.encode(text).0.into()), plain);
    assert_eq!(read_after(|text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()), plain);
}
