//! The named limits. The manual's table is generated from [`ALL`].

use std::fmt;

/// What a limit counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    Bytes,
    /// Bytes that aliases add to a text.
    AddedBytes,
    Levels,
    Tokens,
    Files,
    Hosts,
    Items,
    Values,
}

/// A limit of input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InputLimit {
    /// Its name in errors and in the manual.
    pub name: &'static str,
    /// The largest amount that is accepted.
    pub most: u64,
    unit: Unit,
    /// The input that it applies to, for the manual.
    pub covers: &'static str,
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

macro_rules! limits {
    ($($constant:ident $name:literal $unit:ident $most:expr, $covers:literal;)*) => {
        $(
            #[doc = $covers]
            pub const $constant: &InputLimit = &InputLimit { name: $name, most: $most, unit: Unit::$unit, covers: $covers };
        )*
        /// All limits, in the order of the manual.
        pub const ALL: &[&InputLimit] = &[$($constant),*];
    };
}

limits! {
    INVENTORY "inventory" Bytes 32 * MIB, "An inventory together with the files that it includes. One with 50,000 hosts has about 4 MiB";
    INVENTORY_FILES "inventory-files" Files 64, "An inventory and the files that it includes";
    RANGE "range" Items 10_000, "One range of names or addresses";
    RANGE_HOSTS "range-hosts" Hosts 10_000, "The hosts of an inventory up to its last range that adds hosts";
    RANGE_VALUES "range-values" Values 1_000_000, "All `[[hosts]]` with a range, each counted once for each of its hosts. Every 64 bytes of text count as a further value";
    INHERITED_VALUES "inherited-values" Values 2_000_000, "The labels, taints and settings of SSH in `[defaults]` and in pools, counted in the same way for each host that gets them";
    NAMED_FILES "named-files" Bytes 256 * MIB, "The sum of the text files that an inventory names, such as sources, values and CAs. A file counts each time that it is named";
    TEXT_FILE "text-file" Bytes 16 * MIB, "Values, files of components, catalogue files, lists of images, keys, certificates, passwords, `ssh_config`, Docker's `config.json`, `Chart.yaml`, `.helmignore`";
    KNOWN_HOSTS "known-hosts" Bytes 64 * MIB, "A `known_hosts` file";
    KEYRING "keyring" Bytes 64 * MIB, "The keys of a package repository or of an upstream signer";
    SIGNATURE "signature" Bytes 16 * KIB, "A signature of a bundle, a plan or a backup";
    LOCK "lock" Bytes 64 * MIB, "A lock, and the list of the volumes of a bundle";
    BUNDLE_DOCUMENT "bundle-document" Bytes 256 * MIB, "`bundle.json` and each other document of a bundle or delta";
    BUNDLE_FILES "bundle-files" Files 200_000, "A bundle as a tar or as volumes, and an archive of images";
    PLAN "plan" Bytes 768 * MIB, "A saved plan";
    JOURNAL "journal" Bytes 768 * MIB, "A journal";
    JOURNAL_LINE "journal-line" Bytes 32 * MIB, "One line of a journal";
    BACKUP_ENTRY "backup-entry" Bytes 4 * MIB, "The header of an encrypted backup, the manifest of a backup, and each of its files except the snapshot";
    MANIFEST "manifest" Bytes 64 * MIB, "A file of Kubernetes objects, a rendered chart, the configuration of an image";
    CHART "chart" Bytes 256 * MIB, "A chart, packed or as a directory";
    CHART_INDEX "chart-index" Bytes 96 * MIB, "The `index.yaml` of a chart repository";
    DOWNLOAD "download" Bytes 16 * GIB, "A download whose size is not known before";
    IMAGE_ARCHIVE "image-archive" Bytes 256 * GIB, "The content of an archive of images";
    METADATA "metadata" Bytes 4 * MIB, "An OCI manifest, a file of checksums, the token of a registry";
    INDEX_MANIFESTS "index-manifests" Items 1_000, "The manifests in the index of an OCI artifact";
    UPSTREAM_SIGNATURE "upstream-signature" Bytes 64 * KIB, "The signature of an upstream file";
    ARCHIVE "archive" Bytes 4 * GIB, "A release archive or a chart, unpacked";
    ARCHIVE_FILES "archive-files" Files 20_000, "A release archive or a chart";
    PACKAGE_RELEASE "package-release" Bytes 32 * MIB, "`Release`, `repomd.xml` and their signatures";
    PACKAGE_INDEX "package-index" Bytes GIB, "The index of a package repository, packed and unpacked";
    PACKAGE_MODULES "package-modules" Bytes 64 * MIB, "The `modules.yaml` of an rpm repository";
    PACKAGE_LIST "package-list" Bytes 64 * MIB, "The list of a site's packages in `updates`";
    PIPE "pipe" Bytes 64 * MIB, "A pipe or a device in place of a file with a larger limit, except a journal";
    NESTING "nesting" Levels 100, "YAML and JSON";
    TOML_NESTING "toml-nesting" Levels 64, "The arrays, inline tables and dotted keys of one TOML value, and the name of a table";
    TOKENS "tokens" Tokens 8_000_000, "The keys, values and punctuation of one file of YAML or TOML, and of all files of an inventory";
    YAML_ALIASES "yaml-aliases" AddedBytes 64 * MIB, "What the aliases of one file of YAML add to it";
}

impl InputLimit {
    /// The limit with its unit, like "64 MiB".
    #[must_use]
    pub fn amount(&self) -> String {
        let count = crate::core::text::grouped(self.most);
        match self.unit {
            Unit::Bytes | Unit::AddedBytes if self.most >= GIB => format!("{} GiB", self.most / GIB),
            Unit::Bytes | Unit::AddedBytes if self.most >= MIB => format!("{} MiB", self.most / MIB),
            Unit::Bytes | Unit::AddedBytes => format!("{} KiB", self.most / KIB),
            Unit::Levels => format!("{count} levels"),
            Unit::Tokens => format!("{count} tokens"),
            Unit::Files => format!("{count} files"),
            Unit::Hosts => format!("{count} hosts"),
            Unit::Items => format!("{count} items"),
            Unit::Values => format!("{count} values"),
        }
    }

    /// The error for input beyond this limit.
    #[must_use]
    pub fn exceeded(&'static self) -> Exceeded {
        Exceeded { limit: self, offset: None }
    }

    /// Errors: `amount` is beyond this limit.
    pub fn check(&'static self, amount: u64) -> Result<(), Exceeded> {
        if amount > self.most { Err(self.exceeded()) } else { Ok(()) }
    }
}

/// Input is beyond a limit. An error with this cause is always `Invalid`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exceeded {
    /// The limit.
    pub limit: &'static InputLimit,
    /// The byte of a TOML text at which it was exceeded.
    pub offset: Option<usize>,
}

impl Exceeded {
    /// The remedy for every limit.
    pub const HINT: &str = "check that this is the right file; \"Limits of input\" in the manual lists all limits";

    /// Finds the exceeded limit in an error or its causes.
    #[must_use]
    pub fn cause_of(error: &(dyn std::error::Error + 'static)) -> Option<Self> {
        std::iter::successors(Some(error), |error| error.source()).find_map(|error| {
            // `source` of an I/O error skips the error that it wraps.
            let wrapped = || error.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref::<Self>();
            error.downcast_ref::<Self>().or_else(wrapped).copied()
        })
    }
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let amount = self.limit.amount();
        let what = match self.limit.unit {
            Unit::Bytes => format!("is larger than {amount}"),
            Unit::AddedBytes => format!("is too large once its aliases are replaced: they add more than {amount}"),
            Unit::Levels => format!("is nested more than {amount} deep"),
            Unit::Tokens | Unit::Files | Unit::Hosts | Unit::Items | Unit::Values => format!("has more than {amount}"),
        };
        write!(f, "it {what} (limit `{}`)", self.limit.name)
    }
}

impl std::error::Error for Exceeded {}

impl From<Exceeded> for std::io::Error {
    fn from(exceeded: Exceeded) -> Self {
        Self::new(std::io::ErrorKind::FileTooLarge, exceeded)
    }
}
