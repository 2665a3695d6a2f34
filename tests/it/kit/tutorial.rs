//! Follows the tutorial in `docs/first-adapter.md` block by block, in an empty folder.
//!
//! A block whose opening line has a path is a file. A `console` block has commands after `$ `, each followed by part of its
//! expected output. A command must succeed unless it is marked `# exit code 1`. The `sh` block delivers the records.

use std::{fs, path::Path, process::Command};

use super::run_in;
use crate::support::program::{self, PROGRAM};

/// Opening line and text of every block of the walk-through.
fn blocks(page: &str) -> Vec<(String, String)> {
    let mut blocks = Vec::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(info) = line.strip_prefix("```") {
            let text: String = lines.by_ref().take_while(|line| *line != "```").map(|line| format!("{line}\n")).collect();
            blocks.push((info.trim().to_owned(), text));
        }
    }
    blocks
}

#[test]
fn adapter_tutorial_works_as_written() {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/first-adapter.md")).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let (mut files, mut commands) = (0, 0);
    for (info, text) in blocks(&page) {
        if info == "console" {
            commands += follow(dir.path(), &text);
            continue;
        }
        if info == "sh" {
            run_shell(dir.path(), &text);
            continue;
        }
        let (_, path) = info.split_once(' ').unwrap_or_else(|| panic!("what is the block `{info}`?"));
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
        files += 1;
    }
    assert!(files >= 3 && commands >= 8, "the walk-through has shrunk: {files} files, {commands} commands");
    let books = &program::books(&dir.path().join("data"))["night-shelter"];
    assert!(page.contains(&format!("{} records received and {} delivered", books["received"], books["delivered"])), "{books:?}");
}

fn run_shell(dir: &Path, commands: &str) {
    let path = format!("{}:{}", Path::new(PROGRAM).parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell.args(["-ec", commands]).current_dir(dir).env_clear().env("PATH", path).env("CIVILHUB__HTTP__LISTEN", "127.0.0.1:0");
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn follow(dir: &Path, text: &str) -> usize {
    let mut count = 0;
    for part in text.split("$ ").skip(1) {
        let (command, shown) = part.split_once('\n').unwrap_or((part, ""));
        let (command, remark) = command.split_once(" #").unwrap_or((command, ""));
        let expected = if remark.contains("exit code 1") { 1 } else { 0 };
        let words: Vec<&str> = command.split_whitespace().collect();
        assert_eq!(words[0], "civilhub", "{command}");
        let (code, output) = run_in(dir, &words[1..]);
        assert_eq!(code, Some(expected), "{command}\n{output}");
        for line in shown.lines().map(str::trim).filter(|line| !line.is_empty() && *line != "…") {
            // The end of a long line may be left out.
            let line = line.trim_end_matches('…').trim_end();
            assert!(output.contains(line), "{command} does not print\n{line}\nbut\n{output}");
        }
        count += 1;
    }
    count
}
