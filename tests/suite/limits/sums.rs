//! Inputs that are each within their limits, and too large or too slow together.

use provision::bundle::os_packages::{Candidate, Checksum, PackageIndex, PoolFile, Preference, Request, resolve};
use provision::core::{Digest, limits};
use provision::inventory::PackageKind;

use super::{CLUSTER, Dir, HOST};

/// An inventory with a range of workers, which ends with the table of that range.
fn fleet(workers: u32) -> String {
    let last = std::net::Ipv4Addr::from_bits(0xac10_0000 + workers);
    format!(
        "{CLUSTER}[network]\npods = ['10.0.0.0/9']\nservices = ['10.200.0.0/16']\n{HOST}\
         [[hosts]]\nname = 'w[1-{workers}]'\naddress = '172.16.0.1-{last}'\nrole = 'worker'\n"
    )
}

#[test]
fn ranges_that_multiply_values_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    let labels =
        format!("labels = {{ {} }}\n", (0..2000).map(|n| format!("l{n} = 'v'")).collect::<Vec<_>>().join(", "));
    for (text, limit) in [
        (fleet(9000) + &labels, limits::RANGE_VALUES),
        (fleet(9000) + &format!("zone = '{}'\n", "z".repeat(1 << 20)), limits::RANGE_VALUES),
        (fleet(2000) + &"[[hosts]]\nname = 'w[1-2000]'\nzone = 'a'\n".repeat(20_000), limits::RANGE_VALUES),
        (fleet(9000) + "[defaults]\n" + &labels, limits::INHERITED_VALUES),
        (fleet(10_000), limits::RANGE_HOSTS),
        (fleet(10_001), limits::RANGE),
    ] {
        dir.write("inventory.toml", text);
        dir.refuses("validate", limit);
    }
    dir.write("inventory.toml", fleet(9000).replace("'w[", &format!("'{}[", "w".repeat(1 << 20))));
    let (code, output, peak) = dir.run("validate");
    assert!(code == Some(3) && output.contains("too long") && peak < 150, "{peak} MiB: {output:.2000}");
}

#[test]
fn range_that_amends_hosts_does_not_count_them_again() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    dir.write("inventory.toml", fleet(6000) + "[[hosts]]\nname = 'w[1-6000]'\nlabels = { a = 'b' }\n");
    let (code, output, _) = dir.run("validate");
    assert_eq!(code, Some(0), "{output:.2000}");
}

#[test]
fn included_and_named_files_are_refused_beyond_their_sum() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    let including = |prefix: &str, count: u32| {
        let names: String = (0..count).map(|n| format!("'{prefix}{n}',")).collect();
        dir.write("inventory.toml", format!("include = [{names}]\n{CLUSTER}{HOST}"));
    };
    dir.write("large", format!("#{}\n", "x".repeat(1022)).repeat(12_000));
    for n in 0..64 {
        std::fs::hard_link(dir.0.join("large"), dir.0.join(format!("large{n}"))).unwrap();
        dir.write(&format!("small{n}"), "#\n");
    }
    including("large", 63);
    dir.refuses("validate", limits::INVENTORY);
    including("small", 64);
    dir.refuses("validate", limits::INVENTORY_FILES);
    including("small", 63);
    assert_eq!(dir.run("validate").0, Some(0));

    let files: String = (0..64).map(|n| format!("[[files]]\npath = '/etc/f{n}'\nsource = 'large{n}'\n")).collect();
    dir.write("inventory.toml", format!("{CLUSTER}{HOST}{files}"));
    let (code, output, peak) = dir.run("validate");
    assert!(code == Some(3) && output.contains("`named-files`") && peak < 400, "{peak} MiB: {output:.2000}");
}

#[test]
fn tens_of_thousands_of_packages_with_dependencies_resolve_in_seconds() {
    let names: Vec<String> = (0..60_000).map(|n| format!("p{n:05}")).collect();
    let mut index = PackageIndex::new(PackageKind::Deb, "amd64");
    for name in &names {
        let package = Candidate {
            name: name.clone(),
            version: "1".into(),
            repository: 0,
            base: false,
            rank: 0,
            preference: Preference::Automatic,
            is_phased: false,
            file: Ok(PoolFile { path: name.clone(), size: 1, checksum: Checksum::Sha256(Digest::of(b"")) }),
            provides: Vec::new(),
            fields: "Depends: p59999\n".into(),
        };
        index.add(package).unwrap();
    }
    let before = processor_seconds();
    assert_eq!(
        resolve(&index, &names.iter().map(|n| Request::parse(n)).collect::<Vec<_>>(), false).unwrap().len(),
        60_000
    );
    let used = processor_seconds() - before;
    assert!(used < 60, "{used} s");
}

/// The time that this thread has computed, which other work on the machine does not prolong.
fn processor_seconds() -> u64 {
    const TICKS_PER_SECOND: u64 = 100;
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
    let (_, after_name) = stat.rsplit_once(") ").unwrap();

    // The fields 14 and 15 of proc_pid_stat(5): the ticks in user mode and in the kernel.
    let ticks: u64 = after_name.split(' ').skip(11).take(2).map(|field| field.parse::<u64>().unwrap()).sum();
    ticks / TICKS_PER_SECOND
}
