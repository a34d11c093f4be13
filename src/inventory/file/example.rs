//! The hint for a value of the wrong type. Its example comes from the value or from the key, so that it can be used.

use serde_json::Value as Json;
use toml::de::DeValue;

/// The unit of the keys that end in `suffix`.
struct Unit {
    suffix: &'static str,
    name: &'static str,
    /// What people write after a number, and how many of the unit that is.
    factors: &'static [(&'static str, u64)],
}

const UNITS: [Unit; 4] = [
    Unit { suffix: "_s", name: "seconds", factors: &[("s", 1), ("m", 60), ("min", 60), ("h", 3600), ("d", 86_400)] },
    Unit { suffix: "_ms", name: "milliseconds", factors: &[("ms", 1), ("s", 1000), ("m", 60_000)] },
    Unit { suffix: "_days", name: "days", factors: &[("d", 1), ("w", 7), ("y", 365)] },
    Unit { suffix: "_mib", name: "MiB", factors: &[("Mi", 1), ("MiB", 1), ("Gi", 1024), ("GiB", 1024)] },
];

impl Unit {
    /// A text like `5m` in this unit.
    fn convert(&self, text: &str) -> Option<u64> {
        self.factors.iter().find_map(|(ending, factor)| {
            text.strip_suffix(ending)?.trim_end().parse::<u64>().ok()?.checked_mul(*factor)
        })
    }
}

/// The hint for a key that needs a whole number.
pub(super) fn whole_number(key: &str, schema: &Json, value: &DeValue<'_>) -> String {
    let text = value.as_str().unwrap_or_default().trim();
    if let Ok(number) = text.parse::<i64>() {
        return format!("write it without quotes: {number}");
    }

    let unit = UNITS.iter().find(|unit| key.ends_with(unit.suffix));
    let wanted = unit.map_or_else(|| "a whole number".to_owned(), |unit| format!("the number of {}", unit.name));
    match (unit.and_then(|unit| unit.convert(text)), schema.get("default").and_then(Json::as_u64)) {
        (Some(number), _) => format!("write {wanted}: {number}"),
        (None, Some(default)) => format!("write {wanted}, without quotes; the default is {default}"),
        (None, None) => format!("write {wanted}, without quotes"),
    }
}

/// The hint for a key that needs `true` or `false`.
pub(super) fn boolean(value: &DeValue<'_>) -> &'static str {
    let text = value.as_str().or(value.as_integer().map(|number| number.as_str())).unwrap_or_default();

    match text.to_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => "write it like true",
        "false" | "no" | "off" | "0" => "write it like false",
        _ => "write true or false, without quotes",
    }
}
