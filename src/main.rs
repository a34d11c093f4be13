//! The `provision` program: parses the arguments, runs the command, prints its error and returns the exit code.

use std::process::ExitCode;

use provision::cli::{args::Cli, run};

fn main() -> ExitCode {
    // The memory of this process contains keys and passwords of the cluster, which a core dump would write to disk.
    let none = rustix::process::Rlimit { current: Some(0), maximum: Some(0) };
    let _ = rustix::process::setrlimit(rustix::process::Resource::Core, none);
    // Each host needs one or two connections, and the usual soft limit is 1024 files.
    let most = rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum;
    let files = rustix::process::Rlimit { current: most, maximum: most };
    let _ = rustix::process::setrlimit(rustix::process::Resource::Nofile, files);
    let cli = match Cli::from_arguments() {
        Ok(cli) => cli,
        Err(error) => {
            let usage = error.use_stderr();
            // When printing fails, there is no other way to report an error.
            let _ = error.print();
            return ExitCode::from(if usage { 64 } else { 0 });
        }
    };
    match run(cli) {
        Ok(code) => code,
        Err(error) => {
            eprint!("{}", error.report());
            ExitCode::from(error.kind().exit_code())
        }
    }
}
