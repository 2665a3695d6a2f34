//! Checks the manual: links resolve, and the English and Chinese pages match.

mod demo;
mod reference;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use crate::support::program;

const CHINESE: &str = ".zh-CN.md";

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Files of the repository under a path, with these endings.
fn texts(under: &str, ends: &[&str]) -> Vec<(PathBuf, String)> {
    let (mut found, mut paths) = (Vec::new(), vec![root().join(under)]);
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if ends.iter().any(|end| path.to_str().is_some_and(|name| name.ends_with(end))) {
            // Samples of legacy systems are in their charsets.
            found.push((path.clone(), String::from_utf8_lossy(&fs::read(&path).unwrap()).into_owned()));
        }
    }
    found.sort();
    found
}

/// The Markdown pages in the repository root, `docs` and `charts`.
fn pages() -> Vec<(PathBuf, String)> {
    let top = fs::read_dir(root())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "md"));
    let top = top.map(|path| (path.clone(), fs::read_to_string(path).unwrap()));
    top.chain(texts("docs", &[".md"])).chain(texts("charts", &[".md"])).collect()
}

/// Splits a page into prose lines and code blocks. Diagrams and output, marked `mermaid` or `text`, are skipped.
fn parts(page: &str) -> (Vec<&str>, Vec<String>) {
    let (mut lines, mut blocks, mut open) = (Vec::new(), Vec::new(), None::<(bool, String)>);
    for line in page.lines() {
        match (line.trim_start().strip_prefix("```"), open.take()) {
            (Some(kind), None) => open = Some((!matches!(kind.trim(), "text" | "mermaid"), String::new())),
            (Some(_), Some((is_code, block))) => blocks.extend(is_code.then_some(block)),
            (None, Some((is_code, block))) => {
                // Comments are not part of the commands.
                let command = if line.starts_with("# ") { "" } else { line.split(" # ").next().unwrap_or(line).trim_end() };
                open = Some((is_code, block + command + "\n"))
            }
            (None, None) => lines.push(line),
        }
    }
    (lines, blocks)
}

fn headings(page: &str) -> Vec<&str> {
    parts(page).0.into_iter().filter(|line| line.starts_with('#')).collect()
}

/// The anchor that GitHub generates for a heading.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let text: String = text
        .split("](")
        .enumerate()
        .map(|(at, part)| if at == 0 { part } else { part.split_once(')').map_or("", |(_, rest)| rest) })
        .collect();
    text.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_')).map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// Finds each `page.md` or `page.md#heading` that follows `before`.
fn pointers<'a>(text: &'a str, before: &str) -> Vec<&'a str> {
    let end = |c: char| !(c.is_alphanumeric() || "-_./#".contains(c));
    let after = text.split(before).skip(1).map(|rest| rest.split(end).next().unwrap_or_default().trim_end_matches('.'));
    after.filter(|pointer| pointer.split('#').next().is_some_and(|page| page.ends_with(".md"))).collect()
}

#[test]
fn all_doc_links_resolve() {
    let anchors: BTreeMap<PathBuf, BTreeSet<String>> = pages()
        .into_iter()
        .map(|(path, text)| (path.canonicalize().unwrap(), headings(&text).into_iter().map(anchor).collect()))
        .collect();
    let mut wrong = Vec::new();
    let mut check = |from: &Path, folder: &Path, pointer: &str| {
        let (page, heading) = pointer.split_once('#').unwrap_or((pointer, ""));
        let target = folder.join(page).canonicalize().ok();
        let exists =
            target.is_some_and(|target| heading.is_empty() || anchors.get(&target).is_some_and(|known| known.contains(heading)));
        if !exists {
            wrong.push(format!("{}: {pointer}", from.strip_prefix(root()).unwrap().display()));
        }
    };
    // Links in error hints, alert rules and comments of user-edited files.
    let mut hints = 0;
    for folder in ["src", "config", "charts", "scripts", "adapters", "examples"] {
        for (path, text) in texts(folder, &[".rs", ".toml", ".yaml", ".yml", ".tpl", ".txt", ".sh", ".py", ".json"]) {
            for pointer in pointers(&text, "docs/") {
                hints += 1;
                check(&path, &root().join("docs"), pointer);
            }
        }
    }
    assert!(hints > 50, "the hints are not found any more");
    for (path, text) in pages() {
        let outside = parts(&text).0.join("\n");
        for pointer in pointers(&outside, "](") {
            check(&path, path.parent().unwrap(), pointer);
        }
        for rest in outside.split("](#").skip(1) {
            let (page, heading) = (path.file_name().unwrap().to_str().unwrap(), rest.split(')').next().unwrap());
            check(&path, path.parent().unwrap(), &format!("{page}#{heading}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Numbers of two digits and more outside of code and links.
fn figures(page: &str) -> BTreeSet<String> {
    let text = parts(page).0.join("\n").replace(',', "");
    let text: String = text
        .split("](")
        .enumerate()
        .map(|(at, part)| if at == 0 { part } else { part.split_once(')').map_or("", |(_, rest)| rest) })
        .collect();
    text.split(|c: char| !c.is_ascii_digit()).filter(|run| run.len() > 1).map(str::to_owned).collect()
}

#[test]
fn translations_have_the_same_headings_commands_and_numbers() {
    let mut pairs = 0;
    for (path, chinese) in pages().into_iter().filter(|(path, _)| path.to_str().unwrap().ends_with(CHINESE)) {
        let name = path.strip_prefix(root()).unwrap().display().to_string();
        let english = fs::read_to_string(path.to_str().unwrap().replace(CHINESE, ".md"))
            .unwrap_or_else(|_| panic!("{name} has no English page"));
        if name.ends_with("errors.zh-CN.md") {
            continue;
        }
        pairs += 1;
        let levels = |page: &str| headings(page).iter().map(|line| line.split(' ').next().unwrap().len()).collect::<Vec<_>>();
        assert_eq!(levels(&chinese), levels(&english), "{name}: headings");
        let (chinese_code, english_code) = (parts(&chinese).1, parts(&english).1);
        assert_eq!(chinese_code, english_code, "{name}: commands");
        let missing: Vec<_> = figures(&english).difference(&figures(&chinese)).cloned().collect();
        assert!(missing.is_empty(), "{name} lacks the figures {missing:?}");
    }
    assert!(pairs > 0);
}

#[test]
fn every_error_code_has_a_chinese_title_and_fix() {
    let read = |page: &str| fs::read_to_string(root().join("docs").join(page)).unwrap();
    let (english, chinese) = (read("errors.md"), read("errors.zh-CN.md"));
    let codes: BTreeSet<&str> = english.lines().filter_map(|line| line.strip_prefix("### ")?.split(' ').next()).collect();
    let mut translated = BTreeSet::new();
    for line in chinese.lines().filter(|line| line.starts_with("| CH-")) {
        let cells: Vec<&str> = line.trim_matches('|').split(" | ").map(str::trim).collect();
        assert!(cells.len() == 3 && cells.iter().all(|cell| !cell.is_empty()), "{line}");
        assert!(translated.insert(cells[0]), "{} appears twice", cells[0]);
    }
    assert!(codes.len() > 300);
    assert_eq!(translated.symmetric_difference(&codes).collect::<Vec<_>>(), Vec::<&&str>::new());
}

/// The console uses the glossary's terms for states, kinds and roles, in both languages.
#[test]
fn console_terms_are_in_the_glossary() {
    let source = fs::read_to_string(root().join("src/http/console/i18n.rs")).unwrap();
    let words: Vec<(&str, &str)> =
        source.lines().filter_map(|line| line.trim().strip_prefix("(\"")?.strip_suffix("\"),")?.split_once("\", \"")).collect();
    assert!(words.len() > 40, "{words:?}");
    for page in ["glossary.md", "glossary.zh-CN.md"] {
        let text = fs::read_to_string(root().join("docs").join(page)).unwrap();
        let missing: Vec<_> = words.iter().filter(|(word, shown)| !text.contains(&format!("| `{word}` | {shown} |"))).collect();
        assert!(missing.is_empty(), "{page} lacks {missing:?}");
    }
}

/// Keeps the project's former private vocabulary out of user-facing text.
#[test]
fn pages_help_and_messages_use_standard_terms() {
    // Allowed uses of "letter": the alphabet and dead letters.
    let named = [
        "small letters",
        "lower-case letters",
        "letters, ",
        "letters and ",
        "letters as",
        "in letters",
        "no letters",
        "letter by letter",
        "identity-letters",
        "\"by letter",
        "{letters}",
        "`letters`",
        "dead letter",
        "dead-letter",
    ];
    let is_jargon = |line: &str| {
        let line = named.iter().fold(line.to_lowercase(), |line, allowed| line.replace(allowed, ""));
        let words: Vec<&str> = line.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
        ["letter", "letters", "road", "mended"].iter().any(|word| words.contains(word)) || line.contains("newest word")
    };
    let mut found = Vec::new();
    for (name, text) in pages() {
        found.extend(text.lines().filter(|line| is_jargon(line)).map(|line| format!("{}: {line}", name.display())));
    }
    for (name, text) in texts("src/cli", &[".rs"]).into_iter().chain(texts("src/http/console/pages", &[".rs"])) {
        let user_texts = text.lines().flat_map(|line| match line.trim().strip_prefix("///") {
            // Doc comments in `src/cli` become help text.
            Some(help) => Vec::from_iter(name.starts_with(root().join("src/cli")).then_some(help)),
            None => line.split('"').skip(1).step_by(2).filter(|text| text.contains(' ')).collect(),
        });
        found.extend(user_texts.filter(|text| is_jargon(text)).map(|text| format!("{}: {text}", name.display())));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// The commands that a page shows, in code blocks and inline code.
fn commands(page: &str) -> Vec<String> {
    let (lines, blocks) = parts(page);
    let inline = lines.iter().flat_map(|line| line.split('`').skip(1).step_by(2)).map(str::to_owned);
    let shown = blocks.iter().flat_map(|block| block.replace("\\\n", " ").lines().map(str::to_owned).collect::<Vec<_>>());
    inline.chain(shown).filter_map(|line| Some(line.trim().strip_prefix("civilhub ")?.to_owned())).collect()
}

/// Splits an example into arguments, up to a comment or pipe. `a|b` expands to two examples.
fn words(command: &str) -> Vec<Vec<String>> {
    let end = ["  ", " | ", " > ", " && ", ";", " #"].iter().filter_map(|end| command.find(end)).min().unwrap_or(command.len());
    let mut all = vec![Vec::new()];
    for word in command[..end].split_whitespace().filter(|word| *word != "…").map(|word| word.trim_matches(['[', ']', '"', '\'']))
    {
        let kinds: Vec<&str> = word.split('|').map(|kind| kind.trim_end_matches('\\')).collect();
        all = all
            .iter()
            .flat_map(|before: &Vec<String>| {
                kinds.iter().map(|kind| before.iter().cloned().chain([(*kind).to_owned()]).collect::<Vec<_>>())
            })
            .collect();
    }
    all
}

/// The CLI accepts every subcommand and option that a page shows.
#[test]
fn documented_commands_and_options_exist() {
    let mut examples = BTreeMap::new();
    for (name, text) in pages() {
        for words in commands(&text).iter().flat_map(|command| words(command)) {
            examples.entry(words).or_insert_with(|| name.clone());
        }
    }
    assert!(examples.len() > 150, "{}", examples.len());
    let mut wrong = Vec::new();
    for (words, page) in &examples {
        let output = program::command(&[]).args(words).arg("--help").output().unwrap();
        let output = String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or_default().to_owned();
        // Values are placeholders more often than not.
        if ["unrecognized subcommand", "unexpected argument '-"].iter().any(|fault| output.contains(fault)) {
            wrong.push(format!("{}: civilhub {}: {output}", page.display(), words.join(" ")));
        } else if output.starts_with("error") {
            // Parsing stopped at a placeholder value, so look the options up in the help text instead.
            let command = words.iter().take_while(|word| !word.starts_with('-'));
            let help = program::command(&[]).args(command).arg("--help").output().unwrap();
            let help = String::from_utf8_lossy(&help.stdout);
            let known: BTreeSet<&str> = help.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').collect();
            let unknown = words.iter().filter(|word| word.starts_with('-') && !known.contains(word.as_str()));
            wrong.extend(unknown.map(|option| format!("{}: civilhub {}: {option}", page.display(), words.join(" "))));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Runs the page's first examples verbatim on a fresh hub. This fails if the example authorisation has expired.
#[test]
fn verification_page_examples_work() {
    let dir = std::env::temp_dir().join(format!("civilhub-household-{}", std::process::id()));
    fs::create_dir_all(&dir).unwrap();
    let reserved = crate::support::reserved_port();
    let port = reserved.local_addr().unwrap().port();
    let civilhub = |arguments: &[&str]| {
        let mut command = program::command(arguments);
        command.current_dir(&dir).env("CIVILHUB__HTTP__LISTEN", format!("127.0.0.1:{port}"));
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    };
    assert!(civilhub(&["init", "."]).status().unwrap().success());
    model::agreements::example::copy(
        dir.join("config/partners/examples/bank-icbc.toml"),
        dir.join("config/partners/bank-icbc.toml"),
    )
    .unwrap();
    let (_, blocks) = parts(&fs::read_to_string(root().join("docs/verification.md")).unwrap());
    for (name, what) in [("paper.json", "signed_at"), ("request.json", "request_no")] {
        fs::write(dir.join(name), blocks.iter().find(|block| block.contains(what)).unwrap()).unwrap();
    }
    let mut hub = civilhub(&["serve", "exchange"]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let began = Instant::now();
    let mut authorised = civilhub(&["verify", "authorise", "--input", "paper.json"]).output().unwrap();
    while !authorised.status.success() && began.elapsed() < Duration::from_secs(40) {
        std::thread::sleep(Duration::from_millis(300));
        authorised = civilhub(&["verify", "authorise", "--input", "paper.json"]).output().unwrap();
    }
    let requested = civilhub(&["verify", "request", "--input", "request.json"]).output().unwrap();
    let unknown = civilhub(&["verify", "status", "HD2"]).output().unwrap();
    hub.kill().unwrap();
    hub.wait().unwrap();
    fs::remove_dir_all(&dir).unwrap();
    assert!(authorised.status.success() && requested.status.success(), "{authorised:?} {requested:?}");
    // The hint must not suggest the command that just failed.
    let stderr = String::from_utf8_lossy(&unknown.stderr);
    assert!(stderr.contains("CH-6714") && !stderr.contains("verify status"), "{stderr}");
}
