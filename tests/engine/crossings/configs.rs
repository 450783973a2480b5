//! Random histories of a program that rewrites and migrates its tracked config, beside somebody who restarts
//! unhealthy containers.

mod histories;
pub mod program;
