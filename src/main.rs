//! The `provision` program: parses the arguments, runs the command, prints its error and returns the exit code.

use std::process::ExitCode;

fn main() -> ExitCode {
    load_no_name_services();
    // The memory of this process contains keys and passwords of the cluster, which a core dump would write to disk.
    let none = rustix::process::Rlimit { current: Some(0), maximum: Some(0) };
    let _ = rustix::process::setrlimit(rustix::process::Resource::Core, none);
    // Each host needs one or two connections, and the usual soft limit is 1024 files.
    let most = rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum;
    let files = rustix::process::Rlimit { current: most, maximum: most };
    let _ = rustix::process::setrlimit(rustix::process::Resource::Nofile, files);
    provision::cli::main()
}

/// Makes a static glibc use only its built-in name services. Otherwise it loads the modules that /etc/nsswitch.conf names,
/// like `myhostname` or `sss`, and with them the C library of the machine, which ends the process with a signal.
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
#[allow(unsafe_code, reason = "no crate wraps this function of <nss.h>")]
fn load_no_name_services() {
    use std::ffi::{c_char, c_int};
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    for (database, services) in
        [(c"hosts", c"files dns"), (c"passwd", c"files"), (c"group", c"files"), (c"services", c"files")]
    {
        // SAFETY: both strings are static and end with a null byte, and no other thread runs yet.
        unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
    }
}

/// A dynamic program shares the C library of the machine with its modules.
#[cfg(not(all(target_env = "gnu", target_feature = "crt-static")))]
fn load_no_name_services() {}
