//! Packages of the operating system in a bundle: locked with the signed metadata of their repositories, downloaded, and
//! indexed for the nodes.

mod base;
mod build;
mod catalog;
mod deb;
mod deb_index;
mod deb_version;
mod fetch;
mod local;
mod lock;
mod model;
mod modules;
mod openpgp;
mod origin;
mod pool;
mod pool_file;
mod relation;
mod release;
mod resolve;
mod rpm;
mod rpm_file;
mod rpm_index;
mod rpm_local;
mod rpm_version;
mod signed;
mod site_list;
mod stanza;
mod walk;

pub(super) use build::{add_packages, missing_packages};
pub use catalog::{Candidate, PackageIndex, Preference};
pub use deb_index::read_index;
pub use local::{index_path, local_index, local_release, local_source, repository_dir};
pub use lock::lock_packages;
pub use model::{LockedPackage, index_name, package_name};
pub use modules::Modules;
pub use openpgp::{Keyring, Open};
pub use pool::{LocalPackage, pool_path};
pub use pool_file::{Checksum, PoolFile};
pub use relation::{Op, Relation, Requirement, compare, parse_deb, parse_rpm};
pub use release::{IndexFile, ReleaseFile, parse_release};
pub use resolve::{Request, resolve};
pub use rpm_file::{SignedRpm, check_rpm};
pub use rpm_index::{Index, Repomd, parse_repomd, read_primary};
pub use site_list::SiteList;
pub use stanza::{Stanza, each_stanza, render};
