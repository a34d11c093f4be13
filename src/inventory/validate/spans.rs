//! Limits times: no timeout or wait of `provision` is longer than a week.

use serde_json::Value;

use crate::inventory::file::tree::{Finding, each};

/// A week, in seconds.
const LONGEST_S: u64 = 7 * 86_400;
/// Keys whose values are passed on to other programs. The keys below them belong to those programs.
const PASSED_ON: [&str; 5] = ["values", "config", "extra_args", "options", "patch"];

/// Refuses longer times under every other key that ends with `_s`.
pub(super) fn check(json: &Value, found: &mut Vec<Finding>) {
    each(json, &mut |path, value| {
        let key = path.last().map(String::as_str).unwrap_or_default();
        if let Some(seconds) = value.as_u64().filter(|s| key.ends_with("_s") && *s > LONGEST_S) {
            let message = format!("{seconds} s are longer than a week");
            found.push(Finding::error(path.clone(), message, format!("write seconds, {LONGEST_S} at most")));
        }
        !PASSED_ON.contains(&key)
    });
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    #[test]
    fn timeout_longer_than_a_week_is_refused() {
        let with = |seconds: u64| {
            parse(&format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"external\"\nhost = \"api.example\"\n\
                 [verify]\ntimeout_s = {seconds}\n[[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
            ))
        };
        assert!(with(604_800).is_ok());
        for seconds in [604_801, i64::MAX.unsigned_abs()] {
            let said = with(seconds).map(|_| ()).map_err(|e| format!("{e:?}"));
            assert!(said.is_err_and(|e| e.contains("longer than a week")), "{seconds}");
        }
    }
}
