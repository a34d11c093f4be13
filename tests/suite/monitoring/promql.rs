//! The names of the metrics in a valid query.

/// Words that are followed by a list of labels.
const LISTS: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];
const OPERATORS: [&str; 5] = ["and", "or", "unless", "bool", "offset"];

/// Returns the names of the metrics, in their order.
pub fn metrics(query: &str) -> Vec<String> {
    let plain = without_labels(query);
    let mut found = Vec::new();
    let mut rest = plain.as_str();
    let part = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
    while let Some(at) = rest.find(part) {
        let word = &rest[at..];
        let end = word.find(|c: char| !part(c)).unwrap_or(word.len());
        let after = word[end..].trim_start();
        rest = &word[end..];
        let word = &word[..end];
        if LISTS.contains(&word) {
            if after.starts_with('(') {
                rest = &after[after.find(')').unwrap_or(0)..];
            }
        } else if !word.starts_with(|c: char| c.is_ascii_digit())
            && !OPERATORS.contains(&word)
            // Functions, and aggregations like `sum by (job) (up)`.
            && !["(", "by ", "without "].iter().any(|next| after.starts_with(next))
        {
            found.push(word.to_owned());
        }
    }
    found
}

/// The query without texts, label matchers and durations.
fn without_labels(query: &str) -> String {
    let (mut plain, mut quote, mut depth) = (String::new(), false, 0);
    let mut before = ' ';
    for c in query.chars() {
        match c {
            '"' if before != '\\' => quote = !quote,
            _ if quote => {}
            '{' | '[' => depth += 1,
            '}' | ']' => depth -= 1,
            _ if depth == 0 => plain.push(c),
            _ => {}
        }
        before = c;
    }
    plain
}

#[test]
fn metric_names_are_extracted_from_a_promql_query() {
    let query =
        "sum by (le, job) (rate(a_b:c{x=\"d}e\",y!=\"\"}[5m])) / on () group_left () 14.4 * f or sum(g) by (h) > 1e3";
    assert_eq!(metrics(query), ["a_b:c", "f", "g"]);
}
