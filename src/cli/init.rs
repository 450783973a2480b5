//! `renew init`: writes a first renew.json, and says what it could not know.

use std::path::{Path, PathBuf};

use super::common::clients::default_clients;
use super::common::command::{Args, Command, Flag, Operands, Task, Usage};
use super::common::signals::Signals;
use super::printing::output;
use super::printing::screen::Screen;
use crate::doctor;
use crate::init::{self, CloneRequest, Draft, Earlier, Keys, OwnStack, Selection};
use renew_base::problem::Problem;
use renew_base::sys;
use renew_base::sys::time::clock::SystemClock;
use renew_base::text::sanitize::shell_word;
use renew_clients::connections::Clients;
use renew_clients::git::redact;
use renew_core::config::ConfigFile;

/// The `init` command.
pub(super) const COMMAND: Command = Command {
    name: "init",
    summary: "write a first renew.json, from what runs here or from git",
    task: Task::SetUp,
    help: HELP,
    options: &[
        ONLY,
        FILE,
        PROFILE,
        DIR,
        BRANCH,
        SSH_KEY,
        HOST_KEY,
        TOKEN_FILE,
        REPLACE,
        HOST_COMMAND,
    ],
    operands: Operands::Word,
    run,
};

const ONLY: Flag = Flag::with_value(
    "--only",
    "PATH",
    "a folder or compose file of the repository",
    "take only this folder, such as one host's, or this compose file; may be repeated",
);
const FILE: Flag = Flag::with_value(
    "--file",
    "NAME",
    "the name of a compose file",
    "use this file, such as compose.prod.yml, in each folder that has it; may be repeated",
);
const PROFILE: Flag = Flag::with_value(
    "--profile",
    "NAME",
    "a compose profile",
    "also run the compose services of this profile; may be repeated",
);
const DIR: Flag = Flag::with_value(
    "--dir",
    "DIR",
    "a folder",
    "clone into this folder; else into one named after the repository",
);
const BRANCH: Flag =
    Flag::with_value("--branch", "BRANCH", "a branch", "follow this branch; else the default one");
const SSH_KEY: Flag =
    Flag::with_value("--ssh-key", "FILE", "a file", "the private key for an ssh address");
const HOST_KEY: Flag = Flag::with_value(
    "--host-key",
    "SHA256",
    "a fingerprint",
    "the fingerprint (SHA256:...) that the ssh server must have",
);
const TOKEN_FILE: Flag =
    Flag::with_value("--token-file", "FILE", "a file", "the access token for an https address");
const REPLACE: Flag =
    Flag::switch("--replace", "start over; each file that is in the way is kept as NAME.old");
const HOST_COMMAND: Flag =
    Flag::switch("--command", "in the daemon's container: write only the command for the host");

const HELP: &str = "Usage: renew [--config PATH] init [OPTIONS]
       renew [--config PATH] init GIT-URL [OPTIONS]

Writes renew.json in this folder, or at the path of --config, and lists what it
could not know. It never overwrites a file and touches no container.

Without an address it describes the compose projects that run from one git
working tree: the one you are in, else the one with the most. Whatever a first
sync would change waits for `renew approve`, so taking over replaces nothing.

With GIT-URL it clones the repository, shows and pins the host key of an ssh
server, and finds the folders with a compose file. It leaves out templates,
archives and the tool that deployed them so far.

Sibling folders become one \"discover\" entry, which also deploys those that you
push later. Env files of sops get a \"decrypt_command\".

In renew's image it also writes the compose file that runs the daemon, with the
mounts that the stacks need, and a script `renew` that passes commands from the
host to that container. See docs/container.md.

{options}

Exit codes: 0; 1 if no configuration was written.

Example:
  cd /srv/stacks && renew --config /etc/renew/renew.json init
";

const SITES: &str = "renew undoes a change after which a site no longer answers through this \
                     host's proxy, and tells you of a site that dies later. See docs/proxy.md.";
const NEXT: &str = "`renew doctor`, `renew plan`, then `renew sync`";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let of_clone = args.options.iter().find(|(flag, _)| [DIR, BRANCH].contains(flag));
    if let (None, Some((flag, _))) = (args.operand(), of_clone) {
        return Err(format!("{} goes with an address: `renew init GIT-URL`", flag.name));
    }
    if args.has(HOST_COMMAND) {
        if args.operand().is_some() || args.options.len() > 1 {
            return Err(format!("{} goes with nothing else", HOST_COMMAND.name));
        }
        return Ok(match init::write_command() {
            Ok(script) => output::print_text(&wrote_command(&script), Vec::new()),
            Err(problem) => output::print_text("", vec![problem]),
        });
    }
    let (signals, clock, cwd) =
        (Signals::listen(), SystemClock::default(), sys::env::current_dir());
    let file = file.filter(|file| file.is_named).cloned().unwrap_or(ConfigFile::in_folder(&cwd));
    let clients = default_clients(&clock, signals.stop.clone());
    let mut draft = Draft::new(&file.path, clients.docker_host());
    draft.selection = selection(&file, args.operand(), args, &[REPLACE]);
    draft.earlier = if args.has(REPLACE) { Earlier::MovesAside } else { Earlier::Stays };
    draft.keys = Keys {
        ssh_key_file: args.value(SSH_KEY).map(PathBuf::from),
        token_file: args.value(TOKEN_FILE).map(PathBuf::from),
        host_key: args.value(HOST_KEY),
    };
    let written = write(&clients, &file, args, &mut draft).inspect_err(|_| draft.abandon());
    let notes = section("Please check:", &draft.notes);
    let code = match written {
        Ok(own) => {
            let mut wrote =
                section(&format!("Wrote {} with:", draft.path.display()), &draft.summary());
            wrote.extend(own.iter().map(|it| {
                format!(
                    "Wrote {}, which runs renew.\n{}\n",
                    it.path.display(),
                    wrote_command(it.command())
                )
            }));
            let sites = Screen::of_stdout().item("Sites: ", &about_sites(&clients, &draft));
            let first =
                if draft.notes.is_empty() { "" } else { "check the points above, and run " };
            let next = first.to_owned() + &own.map_or(NEXT.to_owned(), |it| it.next());
            output::print_text(
                &(wrote + &notes + &sites + &Screen::of_stdout().item("Next: ", &next)),
                Vec::new(),
            )
        }
        Err(problem) => output::print_text(&notes, vec![problem]),
    };
    Ok(signals.exit_code().unwrap_or(code))
}

/// Says what the check of sites does on this host.
fn about_sites(clients: &Clients<'_>, draft: &Draft) -> String {
    let unknown = |config: &_| doctor::unknown_sites(doctor::Host { config, clients });
    match draft.load().ok().and_then(|loaded| unknown(&loaded.config)).map(Problem::into_parts) {
        Some(warning) => format!("{}. To change that, {}.", warning.message, warning.resolution),
        None => SITES.to_owned(),
    }
}

fn wrote_command(script: &Path) -> String {
    let text = format!(
        "Wrote {}, which is renew's command on this host. To type it in any folder, link it: `ln -s {} \
         /usr/local/bin/renew`.",
        script.display(),
        shell_word(script)
    );
    Screen::of_stdout().item("", &text)
}

/// Fills the draft and writes it. In a container, also writes the stack that runs renew.
fn write(
    clients: &Clients<'_>,
    file: &ConfigFile,
    args: &Args,
    draft: &mut Draft,
) -> Result<Option<OwnStack>, Problem> {
    Draft::check_place(file, draft.earlier)?;
    let own = OwnStack::beside(clients, draft)?;
    // A configuration from an address can be written before the host has an engine.
    if let Ok(engine) = clients.engine() {
        for container in engine.running_containers().unwrap_or_default() {
            draft.running.push(engine.with_image_name(container)?);
        }
    }
    match args.operand() {
        Some(url) => {
            init::from_url(clients.exec.as_ref(), &clone_request(url, args, draft), draft)?;
            // On a host the takeover is typed in the other clone.
            let file = if own.is_some() { file.clone() } else { ConfigFile::named(&draft.path) };
            let takeover = selection(&file, None, args, &[REPLACE, DIR, BRANCH]);
            init::note_other_clones(&takeover, draft);
            init::review_running(clients, draft)?;
        }
        None => init::from_host(clients, &sys::env::current_dir(), draft)?,
    }

    init::configure_outdated(clients, draft)?;
    init::note_unread_secrets(draft)?;
    own.iter().try_for_each(|it| it.write(clients, draft))?;
    // A configuration without these would deploy them unasked.
    init::store_pending(draft)?;
    draft.write().map(|()| own)
}

/// The choices of the command line, and that line with this `url` and without the flags that are `left_out`.
fn selection(file: &ConfigFile, url: Option<&str>, args: &Args, left_out: &[Flag]) -> Selection {
    let mut words = vec!["renew".to_owned()];
    if file.is_named {
        words.extend(["--config".to_owned(), shell_word(&file.path)]);
    }
    words.push(COMMAND.name.to_owned());
    words.extend(url.map(|url| shell_word(redact(url))));
    for (flag, value) in args.options.iter().filter(|(flag, _)| !left_out.contains(flag)) {
        let word = |value: &String| match [SSH_KEY, TOKEN_FILE].contains(flag) {
            true => shell_word(sys::env::current_dir().join(value)),
            false => shell_word(value),
        };
        words.extend([flag.name.to_owned()].into_iter().chain(value.as_ref().map(word)));
    }
    let paths = |flag| args.values(flag).into_iter().map(PathBuf::from).collect();
    Selection {
        only: paths(ONLY),
        files: paths(FILE),
        profiles: args.values(PROFILE),
        is_by_file_name: false,
        command: words.join(" "),
    }
}

fn clone_request<'a>(url: &'a str, args: &Args, draft: &Draft) -> CloneRequest<'a> {
    let Keys { ssh_key_file, token_file, host_key } = draft.keys.clone();
    CloneRequest {
        url,
        dir: args.value(DIR).map(PathBuf::from),
        branch: args.value(BRANCH),
        ssh_key_file,
        token_file,
        host_key,
    }
}

fn section(heading: &str, items: &[String]) -> String {
    if items.is_empty() {
        return String::new();
    }
    let mut text = Screen::of_stdout().item("", heading);
    for item in items {
        text += &Screen::of_stdout().item("  - ", item);
    }
    text + "\n"
}
