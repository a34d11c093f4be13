//! One row of the table of faults, which `tests/faults/table.sh` prints: a fault, and how often an operation survived it.

/// A row counts what was tried, and is written when it is dropped, also by a failed test. Each test writes files of its
/// own, which its next run replaces.
#[derive(Debug)]
pub struct FaultRow {
    operation: String,
    fault: String,
    /// The number of points at which the fault was tried.
    pub tried: usize,
    /// The number of these points that the operation survived.
    pub survived: usize,
}

impl FaultRow {
    /// An empty row.
    pub fn new(operation: impl Into<String>, fault: impl Into<String>) -> Self {
        Self { operation: operation.into(), fault: fault.into(), tried: 0, survived: 0 }
    }

    /// Counts one more point at which the fault is tried.
    pub fn begin(&mut self) {
        self.tried += 1;
    }

    /// Counts one more point as survived.
    pub fn survived(&mut self) {
        self.survived += 1;
    }
}

impl Drop for FaultRow {
    fn drop(&mut self) {
        // `tests/faults/table.sh` finds the directory by the same rule.
        let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
        let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(target).join("faults");
        let test = std::thread::current().name().unwrap_or("main").to_owned();
        let name = format!("{test} {} {}", self.operation, self.fault).replace(|c: char| !c.is_alphanumeric(), "-");
        let row = format!("{}\t{}\t{}\t{}\n", self.operation, self.fault, self.tried, self.survived);
        // The table is a report, and no reason to fail.
        let _ = std::fs::create_dir_all(&dir).and_then(|()| std::fs::write(dir.join(name + ".tsv"), row));
    }
}
