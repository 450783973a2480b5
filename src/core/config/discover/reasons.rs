//! The reasons why a file in a discovered folder does not count, and their words.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::config::default_files::ENV;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::path::normal;

/// The way to name files that a folder does not stand for.
const WRITE_ENTRY: &str = "write an entry that has the stack's files in compose_files";

/// The reason why an override file or a `COMPOSE_FILE` is not used.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unused {
    NotMadeWith,
    Writable,
    Unsigned,
    Contained,
    Displaced,
    Dormant,
    Encrypted,
    Flawed(Flaw),
}

/// The reason why the files of a folder cannot be followed. All but the last two are about its `COMPOSE_FILE`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Flaw {
    Variable,
    Outside,
    OtherDirectory,
    /// The name of the file.
    Missing(String),
    /// The name of an untracked file that the stack runs with, and the reason why it has ceased to count.
    Distrusted(String, Box<Unused>),
    /// The former folder of the stack, which still has an untracked file that the stack runs with.
    LeftIn(String),
}

impl Unused {
    /// The warning about the file of this name in a folder, whose entry may name a `project`.
    pub fn warning(&self, folder: &str, name: &str, project: Option<&str>) -> Problem {
        let option = project.map(|it| format!(" -p {it}")).unwrap_or_default();
        let up = format!("run `docker compose{option} up -d --force-recreate` in that folder");
        let commit = if name == ENV { "commit it if it has no secrets" } else { "commit it" };
        let (why, step) = match self {
            Unused::NotMadeWith => (
                "it is not in git, and renew has not seen the stack's containers made with it",
                &*format!("{commit}; or {up}"),
            ),
            Unused::Writable => (
                "it is not in git, and a container can write it or could do so",
                &*format!("{commit}; or make every mount around it read-only, check it, and {up}"),
            ),
            Unused::Unsigned => ("it is not in git, and commits must be signed", commit),
            Unused::Contained => ("it is not in git, and the service is contained", commit),
            Unused::Displaced => (
                "compose prefers COMPOSE_FILE or another override file",
                "name it in COMPOSE_FILE, or remove it",
            ),
            Unused::Dormant => (
                "renew has done without it so far",
                "commit any change of its value, such as ./ before a name",
            ),
            Unused::Encrypted => ("it is encrypted", "leave that variable in plain text"),
            Unused::Flawed(flaw) => (&*format!("it {}", flaw.words()), "correct it"),
        };
        let message = format!("{} is not used: {why}", subject(folder, name));
        Problem::setup(Cause::OverrideUnlisted, message, format!("{step}; or {WRITE_ENTRY}"))
    }
}

impl Flaw {
    /// The problem of the stack in a folder.
    pub fn problem(&self, folder: &str) -> Problem {
        match self {
            Flaw::Distrusted(name, why) => {
                let mut problem = why.warning(folder, name, None);
                problem.message += "; the stack runs with it, and stays as it is";
                problem.with_resolution("`renew doctor` says how to make it count again".to_owned())
            }
            Flaw::LeftIn(_) => Problem::setup(
                Cause::OverrideUnlisted,
                format!("an untracked override or COMPOSE_FILE of the stack {}", self.words()),
                format!("move its file to {}, or remove it", folder.escape_debug()),
            ),
            Flaw::Variable | Flaw::Outside | Flaw::OtherDirectory | Flaw::Missing(_) => {
                let message = format!("{} {}", subject(folder, ENV), self.words());
                Problem::setup(
                    Cause::ComposeFileMissing,
                    message,
                    format!("correct it, or {WRITE_ENTRY}"),
                )
            }
        }
    }

    fn words(&self) -> String {
        match self {
            Flaw::Variable => "has a variable that no line above it sets".to_owned(),
            Flaw::Outside => "names a file outside repo.dir".to_owned(),
            Flaw::OtherDirectory => {
                "begins with a file of another folder, and the service is contained".to_owned()
            }
            Flaw::Distrusted(..) => "has ceased to count".to_owned(),
            Flaw::LeftIn(former) => format!("is still in {}", former.escape_debug()),
            Flaw::Missing(name) => {
                // With bare carriage returns, the further lines of the file are part of the name.
                let name = name.split(char::is_control).next().unwrap_or_default();
                format!("names {}, which is not in git", name.escape_debug())
            }
        }
    }
}

/// The warning about a file that a pattern matches, and that is not taken for a stack although it may be one.
pub(super) fn skipped(file: &str) -> Problem {
    Problem::setup(
        Cause::NoEffect,
        format!(
            "{} is not deployed: renew finds no compose service with an image in it",
            file.escape_debug()
        ),
        "if it is a stack, write an entry that has it in compose_files; otherwise add it to `exclude`",
    )
}

fn subject(folder: &str, name: &str) -> String {
    let file = normal(&Path::new(folder).join(name));
    let variable = if name == ENV { "the COMPOSE_FILE of " } else { "" };
    format!("{variable}{}", file.to_string_lossy().escape_debug())
}
