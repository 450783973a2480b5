//! What renew remembers of the repository and its working tree.

pub(crate) mod ceded_files;
pub mod clean_tree;
pub mod commits;
pub(crate) mod failed_download;
pub(crate) mod head;
pub mod local_work;
pub mod pushed;
pub(crate) mod torn_files;
pub(crate) mod written_files;
