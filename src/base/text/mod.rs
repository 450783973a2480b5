//! Text helpers that know nothing of renew.

pub mod decode;
pub mod dockerignore;
pub mod dotenv;
pub mod glob;
pub mod list;
pub mod normalize;
pub mod sanitize;
pub mod size;
pub mod suggest;
pub mod url;
pub mod yaml;
