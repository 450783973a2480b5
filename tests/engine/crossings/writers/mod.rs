//! Random histories of programs that write data, while commits rename them, move them to another stack and
//! change their tracked files. `repository` has what git declares, `steps` what happens, `world` what can be
//! seen from outside, and `promises` what has to be true after each step.

mod histories;
mod promises;
mod regressions;
mod repository;
mod steps;
mod world;
