//! What renew remembers of the repository and its working tree.

pub mod clean_tree;
pub mod commits;
pub(crate) mod failed_download;
pub(crate) mod formerly_tracked_files;
pub(crate) mod head;
pub mod local_work;
pub mod pushed;
pub(crate) mod torn_files;
pub(crate) mod written_files;
