//! Text helpers that know nothing of renew.

pub(crate) mod dockerignore;
pub mod dotenv;
pub(crate) mod glob;
pub(crate) mod list;
pub(crate) mod normalize;
pub(crate) mod sanitize;
pub(crate) mod size;
pub(crate) mod suggest;
pub(crate) mod url;
pub(crate) mod yaml;
