//! What renew remembers of the repository and its working tree.

pub mod clean_tree;
pub mod commits;
pub mod failed_download;
pub mod formerly_tracked_files;
pub mod head;
pub mod local_work;
pub mod pushed;
pub mod seen;
pub mod torn_files;
pub mod written_files;
