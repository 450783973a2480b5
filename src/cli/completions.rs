//! `renew completions`: prints a completion script, made from the table of commands. The fixed part
//! of each script is in `completions/`.

use super::common::command::{Args, Command, Flag, GLOBAL_OPTIONS, Operands, SERVICE, Task, Usage};
use super::printing::{help, output};
use renew_core::config::ConfigFile;

/// The `completions` command.
pub(super) const COMMAND: Command = Command {
    name: "completions",
    summary: "print the completions for bash, zsh or fish",
    task: Task::SetUp,
    help: HELP,
    options: &[],
    operands: Operands::Keyword(&["bash", "zsh", "fish"]),
    run,
};

const HELP: &str = "Usage: renew completions SHELL

Prints a script that completes commands, options and the names of services in
SHELL: bash, zsh or fish. The Debian package installs all three already.

Examples:
  source <(renew completions bash)
  renew completions zsh > /usr/local/share/zsh/site-functions/_renew
  renew completions fish > ~/.config/fish/completions/renew.fish
";

/// The words that a shell offers for a value or an operand.
#[derive(Clone, Copy, PartialEq)]
enum Offer {
    Nothing,
    Files,
    Services,
    Keywords(&'static [&'static str]),
    HostsAnd(&'static [&'static str]),
}

impl Offer {
    fn for_value(flag: &Flag) -> Option<Offer> {
        Some(match flag.value?.placeholder {
            "PATH" | "FILE" | "DIR" => Offer::Files,
            _ if flag.name == SERVICE.name => Offer::Services,
            _ => Offer::Nothing,
        })
    }

    fn for_operand(command: &Command) -> Offer {
        match command.operands {
            Operands::None | Operands::Word => Offer::Nothing,
            Operands::Service
            | Operands::Services
            | Operands::ServiceAndWord
            | Operands::ServiceAndArguments => Offer::Services,
            Operands::Keyword(words) => Offer::Keywords(words),
            Operands::KeywordOrHosts(words) => Offer::HostsAnd(words),
        }
    }
}

fn run(_: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let script = match args.operands.join(" ").as_str() {
        "bash" => bash(args.commands),
        "zsh" => zsh(args.commands),
        "fish" => fish(args.commands),
        _ => return Err("completions needs one shell: bash, zsh or fish".to_owned()),
    };
    Ok(output::print_text(&script, Vec::new()))
}

fn bash(commands: &[Command]) -> String {
    let (mut values, mut options, mut operands) =
        (bash_values("*", GLOBAL_OPTIONS), Vec::new(), Vec::new());
    for command in commands {
        let name = command.name;
        let repeats = matches!(command.operands, Operands::Services | Operands::KeywordOrHosts(_));
        let before = if repeats { "*" } else { "0" };
        values.extend(bash_values(name, command.options));
        options.push(format!("{name}) echo '{}' ;;", spellings(command.options)));
        operands.push(format!("{name}:{before}) {} ;;", bash_offer(Offer::for_operand(command))));
    }
    let names: Vec<String> = help::summaries(commands).into_iter().map(|(name, _)| name).collect();
    include_str!("completions/renew.bash")
        .replace("@COMMANDS@", &names.join(" "))
        .replace("@GLOBAL_OPTIONS@", &spellings(GLOBAL_OPTIONS))
        .replace("@VALUES@", &values.join(NEXT_ROW))
        .replace("@OPTIONS@", &options.join(NEXT_ROW))
        .replace("@OPERANDS@", &operands.join(NEXT_ROW))
}

/// Separates the rows of a list in the scripts for bash and zsh.
const NEXT_ROW: &str = "\n        ";

fn bash_values(command: &str, flags: &[Flag]) -> Vec<String> {
    let mut rows = Vec::new();
    for flag in flags {
        let Some(offer) = Offer::for_value(flag).map(bash_offer) else { continue };
        rows.extend(flag.spellings().iter().map(|name| format!("{command}:{name}) {offer} ;;")));
    }
    rows
}

fn bash_offer(offer: Offer) -> String {
    match offer {
        Offer::Nothing => "offer=''".to_owned(),
        Offer::Files => "offer=:files".to_owned(),
        Offer::Services => "offer=:services".to_owned(),
        Offer::HostsAnd(words) => format!(r#"offer="$(_renew_hosts) {}""#, words.join(" ")),
        Offer::Keywords(words) => format!("offer='{}'", words.join(" ")),
    }
}

fn spellings(flags: &[Flag]) -> String {
    flags.iter().flat_map(Flag::spellings).collect::<Vec<_>>().join(" ")
}

fn zsh(commands: &[Command]) -> String {
    let mut cases = Vec::new();
    for command in commands {
        let mut words = vec![format!("{}) _arguments -S $everywhere", command.name)];
        words.extend(zsh_options(command.options));
        let offer = zsh_offer(Offer::for_operand(command));
        match (command.operands, command.operands.limit()) {
            (_, 0) => {}
            (Operands::Keyword(_) | Operands::ServiceAndWord, _) => {
                words.push(format!("':word:{offer}' '*:word:()'"))
            }
            (_, 1) => words.push(format!("':word:{offer}'")),
            _ => words.push(format!("'*:word:{offer}'")),
        }
        cases.push(words.join(&format!(" \\{NEXT_ROW}    ")) + " ;;");
    }
    let summaries = help::summaries(commands).into_iter();
    let summaries: Vec<String> =
        summaries.map(|(name, text)| format!("'{name}:{}'", brief(text))).collect();
    include_str!("completions/renew.zsh")
        .replace("@COMMANDS@", &summaries.join(NEXT_ROW))
        .replace("@GLOBAL_OPTIONS@", &zsh_options(GLOBAL_OPTIONS).join(NEXT_ROW))
        .replace("@CASES@", &cases.join(NEXT_ROW))
}

/// Describes options to `_arguments` (zshcompsys(1)). One with a value may be repeated.
fn zsh_options(flags: &[Flag]) -> Vec<String> {
    let mut specs = Vec::new();
    for flag in flags {
        let help = brief(flag.help).replace('[', "\\[").replace(']', "\\]").replace(':', "\\:");
        for name in flag.spellings() {
            specs.push(match Offer::for_value(flag) {
                Some(offer) => format!("'*{name}=[{help}]:value:{}'", zsh_offer(offer)),
                None => format!("'{name}[{help}]'"),
            });
        }
    }
    specs
}

fn zsh_offer(offer: Offer) -> String {
    match offer {
        Offer::Nothing => "()".to_owned(),
        Offer::Files => "_files".to_owned(),
        Offer::Services => "_renew_services".to_owned(),
        Offer::HostsAnd(words) => format!("{{_renew_hosts {}}}", words.join(" ")),
        Offer::Keywords(words) => format!("({})", words.join(" ")),
    }
}

fn fish(commands: &[Command]) -> String {
    let mut rules: Vec<String> = GLOBAL_OPTIONS.iter().map(fish_option).collect();
    for (name, summary) in help::summaries(commands) {
        rules.push(format!("-n __renew_needs_command -a {name} -d '{}'", brief(summary)));
    }
    for command in commands {
        let (name, offer) = (command.name, Offer::for_operand(command));
        let within = format!("-n '__renew_within {name}'");
        rules.extend(command.options.iter().map(|flag| format!("{within} {}", fish_option(flag))));
        let condition = match offer {
            Offer::Nothing => continue,
            Offer::Keywords(_) => format!("-n '__renew_right_after {name}'"),
            Offer::Files | Offer::Services | Offer::HostsAnd(_) => within,
        };
        rules.push(format!("{condition} {}", fish_offer(offer)));
    }
    let script = include_str!("completions/renew.fish").to_owned();
    rules.iter().fold(script, |script, rule| script + "complete -c renew " + rule + "\n")
}

fn fish_option(flag: &Flag) -> String {
    let mut words = vec![format!("-l {}", flag.name.trim_start_matches('-'))];
    words.extend(flag.short.map(|letter| format!("-s {letter}")));
    words.extend(Offer::for_value(flag).map(|offer| format!("-r {}", fish_offer(offer))));
    format!("{} -d '{}'", words.join(" "), brief(flag.help))
}

fn fish_offer(offer: Offer) -> String {
    match offer {
        Offer::Nothing => "-f".to_owned(),
        Offer::Files => "-F".to_owned(),
        Offer::Services => "-f -a '(__renew_services)'".to_owned(),
        Offer::HostsAnd(words) => format!("-f -a '(__renew_hosts) {}'", words.join(" ")),
        Offer::Keywords(words) => format!("-f -a '{}'", words.join(" ")),
    }
}

/// The first part of a description, as it may stand between single quotes.
fn brief(text: &str) -> String {
    text.split(';').next().unwrap_or(text).replace('`', "").replace('\'', "'\\''")
}
