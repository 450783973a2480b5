//! The `renew` binary: hands the command line to the library and turns its answer into an exit
//! status. It decides nothing.

use std::process::ExitCode;

#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: dlmalloc::GlobalDlmalloc = dlmalloc::GlobalDlmalloc;

fn main() -> ExitCode {
    renew::cli::main()
}
