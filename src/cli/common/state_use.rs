//! What a command does first for a configuration without `state_dir`: a daemon or a sync moves the
//! state out of the working tree, and any command keeps others from moving it meanwhile.

use std::io;
use std::path::Path;
use std::time::Duration;

use lexopt::Parser;

use super::clients::clients;
use super::{load, notices};
use crate::cli::printing::logging;
use crate::update::start::StartKind;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::lock::FolderLock;
use renew_base::sys::process::processes::{self, HostProcess};
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::{Config, ConfigFile, last_good};

/// The longest wait for a move, which may copy two binaries to an SD card.
const MOVE_MAX: Duration = Duration::from_mins(2);

/// Keeps a state in the working tree there, until the result is dropped. Writes nothing.
pub fn hold(file: &ConfigFile) -> Option<FolderLock> {
    let place = last_good::find_default_place(&file.path).filter(|it| it.has_folder_in_tree())?;
    FolderLock::shared(&place.link, MOVE_MAX, &SystemClock::default())
}

/// Moves the state to its place, unless it is there and linked.
pub fn move_out(file: &ConfigFile, start: StartKind) {
    let place = last_good::find_default_place(&file.path);
    if place.is_none_or(|it| it.link.read_link().is_ok_and(|target| target == it.outside)) {
        return;
    }
    let Ok(load::UsableConfig { config, .. }) = load::load(Some(file)) else { return };
    let clock = SystemClock::default();
    let clients = clients(&clock, &config, Stop::default());
    logging::format(config.log_format);
    if let Err(why) = renew_reconcile::move_state(&clients, &config, &|| check_alone(&config)) {
        // Cron would mail this after every sync.
        let is_read = start == StartKind::Daemon || logging::is_typed();
        let level = if is_read { log::Level::Info } else { log::Level::Debug };
        log::log!(level, "the state is not moved out of {} yet: {why}", config.repo.dir.display());
    }
}

/// Looks among the processes, since an older renew holds no lock between its runs.
fn check_alone(own: &Config) -> io::Result<()> {
    let tree = |config: &Config| config.state_place.as_ref().map(|place| place.tree.clone());
    for process in processes::others() {
        if let Some(file) = file_of(&process)
            && let Ok(load::UsableConfig { config, .. }) = load::load(Some(&file))
            && (tree(&config) == tree(own) || real(&config.state_dir) == real(&own.state_dir))
        {
            return Err(io::Error::other(format!("process {} uses it", process.id)));
        }
    }
    Ok(())
}

/// The configuration file of a process, if that is a renew. Its binary may have any name.
fn file_of(process: &HostProcess) -> Option<ConfigFile> {
    use lexopt::Arg::{Long, Short};
    let (mut parser, mut named) = (Parser::from_iter(&process.args), None);
    while let Ok(Some(arg)) = parser.next() {
        match arg {
            Short('c') | Long("config") => named = parser.value().ok(),
            Long(name) if notices::FLAG.strip_prefix("--") == Some(name) => {
                named = parser.value().ok();
            }
            _ => drop(parser.optional_value()),
        }
    }
    let (is_renew, dir) = (process.name.starts_with("renew"), process.dir.as_deref()?);
    match named {
        Some(path) if is_renew || Path::new(&path).extension().is_some_and(|it| it == "json") => {
            Some(ConfigFile::named(dir.join(path)))
        }
        _ => is_renew.then(|| ConfigFile::find(dir))?,
    }
}
