//! Finds the files that compose reads for a stack.
//!
//! renew needs that list to put the files into the export (the private copy of the commit in which
//! compose runs), and to know which changes outdate the cached model (compose's resolved output).
//! Compose does not report these files, and no single way of finding them sees them all:
//!
//! | Finder | Question | What it misses |
//! |---|---|---|
//! | inotify, in `Export::watch` | Which files did compose open? | Files that do not exist, and those outside the export and its untracked entries. If the watch fails, every YAML and env file counts. |
//! | the line scanner, [`referenced_files`] | Which paths do the opened compose files name, existing or not? | YAML that is not written as plain keys and list items, and variables that neither `.env` nor the service's env file sets. It also takes some values that are no files. |
//! | the [`file_scan`] | Which files will compose open, and which lie outside the commit? It is asked before compose resolves the stack. | Files behind a compose file that compose cannot parse by itself, or behind the variables of an include. It says so, and the stack then depends on the whole commit. |
//! | the name guesser, `export::selection` | Which files of a large repository are worth exporting, if the scan cannot tell? | Names that no selected file spells out. `export::needed` adds those that the scan finds. |
//! | [`mounted`] | Which paths of the commit do containers get? | Files that only compose reads: it looks at the resolved model. |
//!
//! The other modules use these answers:
//!
//! - [`outside_paths`] runs the scan, completes the export, and lists the paths outside the
//!   commit for `contained`.
//! - [`detour`] points variables at the export, where they would lead compose to the working tree.
//! - [`host_files`] joins the answers into the list of untracked files whose change outdates a cached model.

pub(crate) mod included;

pub(crate) mod detour;
pub(crate) mod file_scan;
mod host_files;
pub(crate) mod mounted;
mod outside_paths;
pub(crate) mod referenced_files;
