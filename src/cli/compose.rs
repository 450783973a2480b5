//! `renew compose`: runs docker compose on the stacks of a service. Takes no lock and writes no state.

use std::collections::BTreeSet;
use std::ffi::OsString;

use super::common::clients::clients;
use super::common::command::{Args, Command, Flag, Operands, Task, Usage};
use super::common::load;
use super::printing::output;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::SecretScope;
use renew_base::sys;
use renew_base::sys::exec::attached;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::{Config, ConfigFile, Service};
use renew_core::state::{Record, StateDir};
use renew_reconcile::ByHand;

/// The `compose` command.
pub(super) const COMMAND: Command = Command {
    name: "compose",
    summary: "run docker compose with the files and variables of a service",
    task: Task::Everyday,
    help: HELP,
    options: &[STACK, AS_IT_IS],
    operands: Operands::ServiceAndArguments,
    run,
};

const STACK: Flag = Flag::with_value(
    "--stack",
    "PATH",
    "a compose file or its folder",
    "only the stack with this compose file or folder, as in renew.json",
);

const AS_IT_IS: Flag =
    Flag::switch("--as-it-is", "take files and tags as they are, even if that starts what waits");

/// The commands of compose that can create a container.
const CREATING: [&str; 5] = ["up", "create", "run", "scale", "watch"];

/// The commands of compose that can stop a container.
const STOPPING: [&str; 10] =
    ["up", "create", "down", "stop", "kill", "restart", "pause", "rm", "scale", "watch"];

const HELP: &str = "Usage: renew [--config PATH] compose [OPTIONS] NAME -- ARGS

Runs `docker compose ARGS` with the project, files, profiles and variables that
renew uses for service NAME, in the working tree. Variables of your shell have
no effect. With several stacks it runs for each in turn, until one fails. The
output is compose's own: `config` shows secrets.

A compose service whose change waits or has failed keeps the version of its
release, with your own edits. A reference that you have not edited gets the
image of the release, also after a pull.

What you stop stays so until you start it, unless `heal` is `all`.

{options}

Exit codes: that of compose; 1 if it cannot be started.

Example:
  renew compose shop -- logs -f web
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let name = args.service()?;
    if args.rest.is_empty() {
        return Err("compose needs a command, as in `renew compose NAME -- ps`".to_owned());
    }
    let code = load::load(file).and_then(|usable| {
        usable.file_errors.iter().for_each(|problem| log::warn!("{problem}"));
        let _secrets = SecretScope::open();
        call(&usable.config, name, args).map_err(|problem| vec![problem.without_secrets()])
    });
    Ok(code.unwrap_or_else(|problems| output::print_text("", problems)))
}

fn call(config: &Config, name: &str, args: &Args) -> Result<u8, Problem> {
    let service = narrowed(load::service(config, name)?, args.value(STACK))?;
    let record = StateDir::at(&config.state_dir).record(name);
    let verb = verb_of(&args.rest);
    let clock = SystemClock::default();
    let clients = clients(&clock, config, Stop::default());
    let compose = clients.compose()?;
    let by_hand = if CREATING.contains(&verb) && !args.has(AS_IT_IS) {
        record.iter().try_for_each(|record| refuse_fetching(name, record, &args.rest))?;
        let kept =
            record.clone().and_then(|it| ByHand::keeping_to(&clients, config, &service, &it));
        kept.inspect_err(|_| {
            log::warn!("cannot leave pending changes out; `--as-it-is` uses the files as they are");
        })?
    } else {
        ByHand::new(&clients, config, &service)?
    };
    if !by_hand.held_back.is_empty() {
        log::warn!(
            "the pending change of {} is left out; `renew plan {name}` shows it",
            by_hand.held_back.join(", ")
        );
    }
    for project in record.iter().flat_map(renamed_projects) {
        log::warn!(
            "{name} still runs as the project {project}, whose containers this command does not \
             reach; use `docker compose -p {project}` for them"
        );
    }
    // Compose would end with the container that it runs in, and leave the stack down.
    if STOPPING.contains(&verb) && by_hand.runs_renew(&compose)? {
        return Err(Problem::setup(
            Cause::OwnStack,
            "renew runs in this stack, and would stop itself",
            "run compose on the host; `renew status` shows the command",
        ));
    }
    let jobs = by_hand.scopes.iter().map(|scope| compose.for_terminal(scope).args(&args.rest));
    let builds = verb == "build";
    let run = if builds { attached::wait_for_all } else { attached::run_all };
    let code = run(&jobs.collect::<Vec<_>>()).map_err(|cause| {
        let message = format!("cannot run docker compose: {cause}");
        Problem::engine(Cause::ComposeFailed, message, "run `renew doctor`")
    })?;
    if builds && code == 0 {
        ByHand::note_builds(&clients, &record.unwrap_or_default(), &args.rest);
    }
    Ok(code)
}

/// The command among the arguments for compose. An unknown option might hide it, so `up` is assumed then.
fn verb_of(arguments: &[OsString]) -> &str {
    let mut words = arguments.iter().map(|word| word.to_str().unwrap_or_default());
    while let Some(word) = words.next() {
        match word {
            "-f"
            | "--file"
            | "-p"
            | "--project-name"
            | "--project-directory"
            | "--env-file"
            | "--profile"
            | "--progress"
            | "--parallel"
            | "--ansi" => drop(words.next()),
            "--dry-run" | "--compatibility" | "--all-resources" | "--verbose" | "--help" | "-h" => {
            }
            _ if !word.starts_with('-') => return word,
            _ if word.contains('=') => {}
            _ => return "up",
        }
    }
    ""
}

/// Refuses the options with which compose would pull or build a waiting image, and start it.
fn refuse_fetching(name: &str, record: &Record, arguments: &[OsString]) -> Result<(), Problem> {
    let pulls = arguments.windows(2).any(|pair| pair == ["--pull", "always"])
        || arguments.iter().any(|word| word == "--pull=always");
    let builds = arguments.iter().any(|word| word == "--build");
    for change in record.pending.changes.iter().filter(|change| change.has_new_image) {
        let is_built =
            record.service(&change.key).is_some_and(|past| record.images.is_built(&past.image_id));
        if pulls || builds && is_built {
            let option = if pulls { "--pull always" } else { "--build" };
            return Err(Problem::setup(
                Cause::StartsByHand,
                format!(
                    "`{option}` could start the new image of {}, which renew has not deployed",
                    change.key.service
                ),
                format!("leave that option out, or put `--as-it-is` before `{name}`"),
            ));
        }
    }
    Ok(())
}

/// The projects of the release that the working tree has under another name, as while the rename of
/// a folder is refused. A `stop` would find no container there, and succeed.
fn renamed_projects(record: &Record) -> BTreeSet<String> {
    let mut projects = BTreeSet::from_iter(record.services().map(|(key, _)| key.project));
    let mut in_tree = record.pending.changes.iter().filter(|change| change.in_tree.is_some());
    if in_tree.all(|change| projects.contains(&change.key.project)) {
        return BTreeSet::new();
    }
    for (key, _) in record.services() {
        let target = record.pending.of(&key).and_then(|change| change.target.as_ref());
        let is_leaving = target.is_some_and(|target| target.image.is_none());
        if !is_leaving {
            projects.remove(&key.project);
        }
    }
    projects
}

/// The service with only the stacks that have a compose file at, or directly in, `path`.
fn narrowed(service: &Service, path: Option<String>) -> Result<Service, Problem> {
    let mut service = service.clone();
    let Some(text) = path else { return Ok(service) };
    let path = sys::disk::path::normal(text.as_ref());
    let stacks = &mut service.stacks;
    stacks.retain(|files| files.iter().any(|file| *file == path || file.parent() == Some(&path)));
    if stacks.is_empty() {
        let message = format!("{} has no stack at {text}", service.name);
        return Err(Problem::setup(Cause::Config, message, "`renew validate` lists its stacks"));
    }
    Ok(service)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_verb_is_told_from_values_and_operands() {
        for (line, verb) in [
            ("exec web npm run migrate", "exec"),
            ("--profile up --ansi=never logs stop", "logs"),
            ("--dry-run -p logs up -d", "up"),
            ("--new-option logs create", "up"),
            ("--help", ""),
        ] {
            let words: Vec<_> = line.split(' ').map(Into::into).collect();
            assert_eq!(super::verb_of(&words), verb, "{line}");
        }
    }
}
