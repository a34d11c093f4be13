//! File systems that fill up. Mounting one needs root.

use std::path::PathBuf;
use std::process::Command;

use super::site::text;

/// A tmpfs of limited size, which is unmounted when it is dropped.
pub struct Small(pub PathBuf);

impl Small {
    pub fn new(at: PathBuf, options: &str) -> Self {
        std::fs::create_dir_all(&at).unwrap();
        let this = Self(at);
        this.mount(options);
        this
    }

    pub fn mount(&self, options: &str) {
        let out = Command::new("mount").args(["-t", "tmpfs", "-o", options, "tmpfs"]).arg(&self.0).output().unwrap();
        assert!(out.status.success(), "this test needs root, to mount a tmpfs: {}", text(&out));
    }

    pub fn names(&self) -> Vec<String> {
        let all = std::fs::read_dir(&self.0).unwrap();
        let mut all: Vec<String> = all.map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
        all.sort();
        all
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}
