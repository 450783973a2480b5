//! Finds the files that compose reads for a stack.
//!
//! Compose resolves a stack in the export, a private copy of the commit, and renew caches the
//! result, the model. So renew has to know the stack's files twice: beforehand, to put them into
//! the export, and afterwards, to tell which changes outdate the model.
//!
//! Compose does not report these files, and no single way of finding them sees them all. Suppose
//! that `shop/compose.yaml` includes `db.yaml`, names an optional `local.env` that does not exist,
//! and mounts `nginx.conf`. These finders run in turn:
//!
//! 1. Before compose resolves the stack, [`file_scan`] follows the compose files to everything that
//!    compose will open, here `db.yaml` and `local.env`. It also tells which of these lie outside
//!    the commit. The scan gets stuck if compose cannot parse a file by itself, or if a path
//!    depends on the variables of an include. The stack then depends on the whole commit.
//! 2. While compose runs, `Export::watch` learns from inotify which files it opens, here
//!    `compose.yaml` and `db.yaml`. The watch covers only the export, and the untracked files of
//!    the working tree that are linked into it. So it misses a file elsewhere on the host, and one
//!    that does not exist. If the watch fails, every YAML and env file counts as opened.
//! 3. Afterwards [`referenced_files`] searches the lines of the opened compose files for paths,
//!    existing or not, such as `local.env`. It understands only plain keys and list items, and only
//!    the variables that `.env` or the service's env file sets. It also takes some values that are
//!    no files.
//! 4. [`mounted`] reads from the model which paths of the commit the containers get, here
//!    `nginx.conf`. The model does not show the files that only compose reads.
//!
//! If the scan gets stuck in a repository that is too large to export whole, `export::selection`
//! guesses by their names which files to export. It misses a name that no selected file spells out,
//! and `export::needed` adds those that the scan finds.
//!
//! Three modules act on the answers:
//!
//! - [`outside_paths`] runs the scan and puts the files into the export. For a service that is
//!   restricted by `contained`, it also lists the paths outside the commit.
//! - [`detour`] points a variable at the export if its value would lead compose to the working
//!   tree, which still has the old files.
//! - [`host_files`] joins the answers into the list of untracked files whose change outdates a
//!   cached model.
//!
//! `included` is separate from all this. It follows `include` in the text of compose files without
//! running compose, for callers that have no model.

pub mod included;

pub(crate) mod detour;
pub(crate) mod file_scan;
mod host_files;
pub mod mounted;
mod outside_paths;
pub mod referenced_files;
