//! The arguments of `provision bundle`.

use std::path::PathBuf;

use chrono::NaiveDate;
use clap::{Args, Subcommand, ValueEnum};

use super::push::{Push, PushGit};
use crate::cli::shared::{BundleArg, Inputs, InventoryArg, PasswordArg, TrustArgs};

/// Where a bundle is written to.
#[derive(Debug, Clone, Args)]
pub struct OutArg {
    /// The path to write the bundle to
    #[arg(short, long, value_name = "PATH", default_value = "bundle")]
    pub out: PathBuf,
    /// The form of the bundle; by default a tar when PATH ends in .tar, and a directory otherwise
    #[arg(long, value_enum)]
    pub form: Option<FormArg>,
    /// Write volumes of this size, like 4GiB (which fits FAT32) or 650MB: PATH.001, PATH.002 ... and their list PATH.volumes
    #[arg(long, value_name = "SIZE", value_parser = crate::bundle::parse_size)]
    pub split: Option<u64>,
}

/// The key that signs a bundle or a plan.
#[derive(Debug, Clone, Args)]
pub struct KeyArg {
    /// The secret key, of `provision bundle keygen` or of minisign; with --sign-command, the public key
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,
    /// The key's password
    #[command(flatten)]
    pub password: PasswordArg,
    /// Sign with this shell command, for a key in an HSM or in Vault: it reads a message, and prints its Ed25519 signature
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["password_env", "password_file"])]
    pub sign_command: Option<String>,
}

/// The form of a bundle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum FormArg {
    /// A directory
    Dir,
    /// One tar
    Tar,
}

fn date(text: &str) -> Result<NaiveDate, String> {
    crate::bundle::date(text).map_err(|e| e.hints().iter().fold(e.to_string(), |all, hint| format!("{all}: {hint}")))
}

/// `provision bundle`
#[derive(Debug, Subcommand)]
pub enum BundleCommand {
    /// Query upstream and pin every digest
    Lock(LockArgs),
    /// List newer releases of Kubernetes, the runtime and the charts, each with the line of the inventory that selects it
    Outdated {
        /// The inventory
        #[command(flatten)]
        inventory: InventoryArg,
        /// The lock
        #[arg(short, long, value_name = "FILE", default_value = "bundle.lock.toml")]
        lock: PathBuf,
    },
    /// Write a program of a trusted bundle to a file
    Extract {
        /// The program
        #[arg(value_parser = ["kubectl", "kubeadm"])]
        program: String,
        /// The inventory and the bundle
        #[command(flatten)]
        inputs: Inputs,
        /// The file [default: the name of the program]
        #[arg(short, long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Fetch what is locked and write the bundle
    Build(BuildArgs),
    /// Write a bundle or a delta as one tar, or as volumes of a tar
    Pack {
        /// The bundle or delta, in any form
        #[command(flatten)]
        bundle: BundleArg,
        /// The tar, or the prefix of its volumes
        #[arg(short, long, value_name = "FILE")]
        out: PathBuf,
        /// Write volumes of this size: FILE.001, FILE.002 ... and their list FILE.volumes
        #[arg(long, value_name = "SIZE", value_parser = crate::bundle::parse_size)]
        split: Option<u64>,
    },
    /// Write a bundle or a delta as a directory
    Unpack {
        /// The bundle or delta, in any form
        #[command(flatten)]
        bundle: BundleArg,
        /// The directory
        #[arg(short, long, value_name = "DIR")]
        out: PathBuf,
    },
    /// Write a bundle of only the blobs that the isolated network lacks
    Delta {
        /// What the isolated network has: a bundle, its bundle.json, or its lock; repeat it for several
        #[arg(long, value_name = "BUNDLE|MANIFEST|LOCK", required = true)]
        have: Vec<PathBuf>,
        /// The complete bundle
        #[command(flatten)]
        bundle: BundleArg,
        /// The delta
        #[command(flatten)]
        out: OutArg,
    },
    /// Merge a delta with the bundles that it is based on, and verify the result
    Merge {
        /// Deltas and their bases, in any order
        #[arg(value_name = "BUNDLE", required = true)]
        bundles: Vec<PathBuf>,
        /// The complete bundle
        #[command(flatten)]
        out: OutArg,
    },
    /// Remove unreferenced blobs from a bundle's directory
    Prune {
        /// The bundle's directory
        #[command(flatten)]
        bundle: BundleArg,
    },
    /// Show what differs between two locks or bundles
    Diff {
        /// A bundle in any form, its bundle.json, or a lock
        old: PathBuf,
        /// The bundle or lock to compare it with
        new: PathBuf,
        /// Exit with 2 when they differ
        #[arg(long)]
        detailed_exitcode: bool,
    },
    /// Scan the images and programs of a bundle for known vulnerabilities, with grype
    ///
    /// Contacts nothing. With --out, the report becomes a part of the bundle that its signatures cover, so scan before you
    /// sign.
    Scan(Scan),
    /// Create a key pair that signs bundles
    Keygen {
        /// Write the secret key to NAME.key and the public key to NAME.pub
        #[arg(short, long, value_name = "NAME")]
        out: PathBuf,
        /// Create no secret key, and write NAME.pub for this public key of Ed25519 from an HSM or from Vault
        #[arg(long, value_name = "FILE", conflicts_with_all = ["password_env", "password_file"])]
        from: Option<PathBuf>,
        /// The new key's password
        #[command(flatten)]
        password: PasswordArg,
    },
    /// Verify the digests of a bundle and sign it
    Sign {
        /// The bundle
        #[command(flatten)]
        bundle: BundleArg,
        /// The key
        #[command(flatten)]
        key: KeyArg,
        /// The last day (UTC) on which the signature is valid, like 2027-01-31
        #[arg(long, value_name = "DATE", value_parser = date)]
        expires: Option<NaiveDate>,
    },
    /// Verify digests and signatures, also of a delta, and that a bundle contains everything that an inventory specifies
    Verify {
        /// The bundle, or a delta, of which only the signatures and its own blobs are checked
        #[command(flatten)]
        bundle: BundleArg,
        /// The signers
        #[command(flatten)]
        trust: TrustArgs,
        /// Refuse artifacts that only the lock pins, and upstream signatures whose key is not available
        #[arg(long)]
        strict: bool,
        /// Also refuse charts and manifests that name addresses outside the site: with the values of the inventory, and
        /// besides the addresses that the inventory names itself
        #[arg(long)]
        egress: bool,
    },
    /// Push the content of a bundle to a registry
    Push(Push),
    /// Push a git repository of a bundle to a git server
    PushGit(PushGit),
    /// List every artifact of a bundle or a delta with size, source, licence, and how it was verified
    Inspect {
        /// The bundle or delta
        #[command(flatten)]
        bundle: BundleArg,
        /// Show which release, object and field names this image; a lock may replace the bundle
        #[arg(long, value_name = "IMAGE", conflicts_with = "html")]
        why: Option<String>,
        /// Write one HTML page that works offline, instead of the table
        #[arg(long, value_name = "FILE")]
        html: Option<PathBuf>,
        /// Show the report of `provision bundle scan` instead; with -v also each finding
        #[arg(long, conflicts_with_all = ["why", "html"])]
        scan: bool,
    },
    /// Write the SBOM of a bundle, generated from bundle.json
    Sbom {
        /// The bundle
        #[command(flatten)]
        bundle: BundleArg,
        /// The format of the SBOM
        #[arg(long = "as", value_enum, value_name = "FORM", default_value = "cyclonedx")]
        form: SbomForm,
        /// The file to write; stdout by default
        #[arg(short, long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
}

/// The form of a bill of materials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum SbomForm {
    /// CycloneDX 1.5, JSON
    Cyclonedx,
    /// SPDX 2.3, JSON
    Spdx,
}

/// The arguments of `bundle scan`.
#[derive(Debug, Args)]
pub struct Scan {
    /// The bundle
    #[command(flatten)]
    pub bundle: BundleArg,
    /// The database of grype: the archive that `grype db list` names [default: the one that the bundle carries]
    #[arg(long, value_name = "FILE")]
    pub database: Option<PathBuf>,
    /// Write the bundle with the report and without signatures; PATH may be the scanned one, and is a tar when it ends in .tar
    #[arg(short, long, value_name = "PATH")]
    pub out: Option<PathBuf>,
    /// Also put the database into the bundle, so that the scan can be repeated in the isolated network
    #[arg(long, requires = "out")]
    pub carry_database: bool,
    /// Compare the findings with `[trust.scan]` of this inventory, and exit with 2 when it would refuse the bundle
    #[arg(short, long, value_name = "FILE", env = "PROVISION_INVENTORY")]
    pub inventory: Option<PathBuf>,
    /// The scanner
    #[arg(long, value_name = "PATH", default_value = "grype")]
    pub grype: PathBuf,
}

/// The arguments of `bundle build`.
#[derive(Debug, Args)]
pub struct BuildArgs {
    /// The inventory (its `[sources]`)
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// The lock
    #[arg(short, long, value_name = "FILE", default_value = "bundle.lock.toml")]
    pub lock: PathBuf,
    /// Create the lock first when there is none, as `bundle lock` does
    #[arg(long)]
    pub lock_if_missing: bool,
    /// The bundle
    #[command(flatten)]
    pub out: OutArg,
    /// The builder for the provenance, preferably a URI, like that of the job
    #[arg(long, value_name = "ID", default_value = "unknown")]
    pub builder: String,
    /// Copy what is locked from this earlier bundle, for example when upstream has withdrawn it; repeat it for several
    #[arg(long, value_name = "BUNDLE")]
    pub from: Vec<PathBuf>,
    /// Sign the bundle with this secret key, as `bundle sign` does
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// The key's password
    #[command(flatten)]
    pub password: PasswordArg,
}

/// The arguments of `bundle lock`.
#[derive(Debug, Args)]
pub struct LockArgs {
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// The lock
    #[arg(short, long, value_name = "FILE", default_value = "bundle.lock.toml")]
    pub lock: PathBuf,
    /// Pin only what is new in the inventory and in its local sources, keep the other pins, and drop the unused ones
    #[arg(long, conflicts_with = "update")]
    pub keep: bool,
    /// Add or update only this file, image, chart, manifest, git repository or set of packages (deb, rpm), or all
    /// `files`, `images`, `charts`, `manifests`, `git` or `packages`, and keep every other pin; repeat it for several
    #[arg(long, value_name = "NAME")]
    pub update: Vec<String>,
    /// Copy kept charts and programs that upstream has withdrawn from this earlier bundle; repeat it for several
    #[arg(long, value_name = "BUNDLE", requires = "keep")]
    pub from: Vec<PathBuf>,
    /// Accept other bytes for the locked version of this file or release; repeat it for several
    #[arg(long, value_name = "NAME")]
    pub accept_changed: Vec<String>,
    /// Accept expired metadata and keys of package repositories
    #[arg(long)]
    pub allow_expired: bool,
}
