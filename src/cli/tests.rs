//! Command lines, right and wrong, in tables.

use std::time::Duration;

use super::common::args::{CommandLine, Invocation, parse};
use super::common::command::{Args, ServiceChoice, Usage};
use super::pause::PauseArgs;
use super::printing::help;
use super::sync::SyncArgs;
use super::{COMMANDS, plan};

fn line(text: &str) -> Usage<CommandLine> {
    parse(COMMANDS, text.split_whitespace().map(Into::into))
}

/// The arguments of a line that must select the command `name`.
fn args(name: &str, text: &str) -> Args {
    let Invocation::Run(command, args) = line(text).unwrap().invocation else { panic!("{text}") };
    assert_eq!(command.name, name, "{text}");
    args
}

/// Runs a line without a configuration file.
fn run(text: &str) -> Usage<u8> {
    let Invocation::Run(command, args) = line(text)?.invocation else { panic!("{text}") };
    (command.run)(None, &args)
}

fn help_topic(text: &str) -> Option<&'static str> {
    let Invocation::Help(topic) = line(text).unwrap().invocation else { panic!("{text}") };
    topic.map(|command| command.name)
}

#[test]
fn config_stands_before_and_after_the_command() {
    let expected = SyncArgs { json: true, ..SyncArgs::default() };
    for text in ["--config a sync --json", "sync --json --config a", "sync --config=a --json"] {
        assert_eq!(line(text).unwrap().config, Some("a".into()), "{text}");
        assert_eq!(SyncArgs::from(&args("sync", text)), expected, "{text}");
    }
}

#[test]
fn accept_takes_one_name() {
    for text in ["accept shop", "--config a accept shop", "accept --config a shop"] {
        assert_eq!(args("accept", text).service(), Ok("shop"), "{text}");
    }
}

#[test]
fn pause_and_resume_take_names_or_all() {
    let names = ["shop", "blog"].map(str::to_owned);
    let (shop, all) = (ServiceChoice::Named(&names[..1]), ServiceChoice::All);
    let two_hours = Some(Duration::from_secs(2 * 3600));
    for (text, choice, duration, reason) in [
        ("pause shop", shop, None, None),
        ("pause shop blog", ServiceChoice::Named(&names), None, None),
        ("pause --for 2h shop --reason disk", shop, two_hours, Some("disk".to_owned())),
        ("pause --all --for 1h --for 2h", all, two_hours, None),
    ] {
        let expected = PauseArgs { choice, duration, reason };
        assert_eq!(PauseArgs::new(&args("pause", text)), Ok(expected), "{text}");
    }
    assert_eq!(args("resume", "resume shop").service_or_all(), Ok(shop));
    assert_eq!(args("resume", "resume --all").service_or_all(), Ok(all));
}

#[test]
fn no_command_means_the_daemon() {
    for text in ["", "run"] {
        assert!(args("run", text).options.is_empty());
    }
}

#[test]
fn plan_is_a_dry_run_of_sync() {
    assert_eq!(
        plan::sync_args(&args("plan", "plan a b")),
        SyncArgs::from(&args("sync", "sync --dry-run --service a --service b"))
    );
}

#[test]
fn wrong_lines_are_told_apart() {
    for (text, expected) in [
        ("snyc", "there is no command `snyc`; did you mean `sync`?"),
        ("frobnicate", "there is no command `frobnicate`"),
        ("completions ksh", "completions needs one shell: bash, zsh or fish"),
        ("why", "why needs the name of a service"),
        ("status --json --watch", "status takes --json or --watch"),
        ("pause", "pause needs the name of a service, or --all"),
        ("pause a --all", "pause takes the name of a service or --all"),
        ("pause a --for", "missing argument for option '--for'"),
        ("pause a --for=", "--for needs a duration like 2h"),
        ("pause a --for 0s", "--for needs more than 0s"),
        (
            "pause a --for 2",
            "--for: \"2\" is not a duration; the unit is missing: write `2s` for seconds or `2m` for minutes",
        ),
        ("pause a --fro 2h", "`pause` takes no --fro; did you mean `--for`?"),
        ("resume", "resume needs the name of a service, or --all"),
        ("resume a --for 2h", "`resume` takes no --for"),
        ("sync --jsn", "`sync` takes no --jsn; did you mean `--json`?"),
        ("sync --cofnig a", "`sync` takes no --cofnig; did you mean `--config`?"),
        ("plan --dry-run", "`plan` takes no --dry-run"),
        ("validate --service a", "`validate` takes no --service"),
        ("sync --config=", "--config needs the path of a file"),
        ("sync --service=", "--service needs the name of a service"),
        ("accept", "accept needs the name of a service"),
        ("rollback a --to x", "--to needs the number of a release, not x"),
        ("follow a b", "`follow` takes no b"),
        ("status --watch --check", "status takes --check or --watch"),
        ("logs shop", "there is no command `logs`; did you mean `compose NAME -- logs`?"),
        ("run extra", "`run` takes no extra"),
        ("--json", "--json goes after the command: `renew COMMAND --json`"),
        ("--confg a", "there is no option --confg; did you mean `--config`?"),
        ("--colour", "there is no option --colour"),
        ("sync --service", "missing argument for option '--service'"),
        ("help --json", "`help` takes no --json"),
        ("hlep", "there is no command `hlep`; did you mean `help`?"),
    ] {
        assert_eq!(run(text), Err(expected.to_owned()), "{text}");
    }
}

#[test]
fn every_spelling_of_help_is_accepted() {
    for text in ["--help", "-h", "help", "help help", "help -h"] {
        assert_eq!(help_topic(text), None, "{text}");
    }
    for text in ["sync --help", "help sync", "--help sync", "sync -h"] {
        assert_eq!(help_topic(text), Some("sync"), "{text}");
    }
    assert!(matches!(line("-V").unwrap().invocation, Invocation::Version));
}

#[test]
fn every_help_fits_eighty_columns() {
    let overview = help::overview(COMMANDS);
    for text in COMMANDS.iter().map(help::of_command).chain([overview]) {
        for line in text.lines() {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }
}

#[test]
fn every_help_has_a_paragraph_for_the_options_of_its_command() {
    for command in COMMANDS {
        let marked = command.help.trim_end().split("\n\n").any(|block| block == help::OPTIONS_MARK);
        assert_eq!(marked, !command.options.is_empty(), "{}", command.name);
    }
}

#[test]
fn the_launcher_reads_every_option_as_the_parser_does() {
    for command in COMMANDS {
        for flag in
            command.options.iter().filter(|flag| !["--back", "--dry-run"].contains(&flag.name))
        {
            for value in ["run", "--back", "-c"] {
                let mut words = vec![command.name, flag.name];
                words.extend(flag.value.map(|_| value));
                words.push("-c=/x.json");
                let parsed =
                    super::common::args::parse(COMMANDS, words.iter().map(Into::into)).unwrap();
                let (file, kind) =
                    super::launcher::scan(COMMANDS, lexopt::Parser::from_args(&words)).unwrap();
                assert_eq!(Some(file.path), parsed.config, "{words:?}");
                assert_eq!(kind.is_some(), ["run", "sync"].contains(&command.name), "{words:?}");
            }
        }
    }
}
