//! Groups the commands in `civilhub --help` by who uses them. Clap can only list them under one heading.

use std::fmt::Write;

use clap::Command;

const GROUPS: [(&str, &[&str]); 7] = [
    ("Get started", &["demo", "init", "check", "serve"]),
    ("Operate a hub", &["doctor", "config", "top", "tap", "dead", "console", "keys", "migrate", "restored", "bundle"]),
    ("Connect sources and partners", &["adapter", "schema", "partner"]),
    ("Audit records", &["books", "trace", "citizen", "ledger", "archive"]),
    ("Work on cases", &["identity", "verify", "settle", "supervise", "dispute", "service", "disaster", "disclosure"]),
    ("Test and measure", &["simulate", "bench"]),
    ("Set up a shell", &["completions", "man"]),
];

/// Replaces the list of commands in the program's help with one list for each group.
pub(super) fn grouped(program: Command) -> Command {
    let heading = *program.get_styles().get_header();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (title, names) in GROUPS {
        let commands =
            names.iter().filter_map(|name| Some(Command::new(*name).about(program.find_subcommand(name)?.get_about()?.clone())));
        let mut group = Command::new("").subcommands(commands).disable_help_subcommand(true).help_template("{subcommands}");
        let _ = writeln!(template, "{heading}{title}:{heading:#}\n{}", group.render_help().ansi());
    }
    let _ = write!(template, "{heading}Options:{heading:#}\n{{options}}");
    program.help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn help_lists_every_visible_command_once() {
        let mut program = grouped(crate::cli::Cli::command());
        let names: Vec<String> = program
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
            .map(|command| command.get_name().to_owned())
            .collect();
        let help = program.render_help().to_string();
        assert!(help.contains("Operate a hub:\n  doctor ") && help.contains("--config"), "{help}");
        for name in names {
            assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name} in {help}");
        }
    }
}
