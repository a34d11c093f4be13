//! The checks of nesting agree with the parsers.

use proptest::prelude::*;
use provision::core::limits::{Exceeded, check_json, check_toml, yaml};
use serde_json::{Value, json};

fn limit(checked: Result<(), Exceeded>) -> Option<&'static str> {
    checked.err().map(|exceeded| exceeded.limit.name)
}

#[test]
fn yaml_of_each_style_is_accepted_at_100_levels_and_refused_at_101() {
    let styles: [fn(usize) -> String; 6] = [
        |n| "[".repeat(n) + &"]".repeat(n),
        |n| "{a: ".repeat(n) + &"}".repeat(n),
        |n| "- ".repeat(n),
        |n| (0..n).map(|level| format!("{}a:\n", " ".repeat(level))).collect(),
        |n| "[a: ".repeat(n / 2) + ["1", "[]"][n % 2] + &"]".repeat(n / 2),
        |n| format!("- &a {}{}\n- [[[*a]]]", "[".repeat(n - 4), "]".repeat(n - 4)),
    ];
    for style in styles {
        assert!(yaml::from_str::<Value>(&style(100)).is_ok(), "{}", style(100));
        assert_eq!(limit(yaml::check(&style(101))), Some("nesting"), "{}", style(101));
    }
}

#[test]
fn aliases_of_aliases_and_too_many_tokens_are_refused() {
    let level = |n: u32| format!("a{}: &a{} [{}]\n", n + 1, n + 1, format!("*a{n},").repeat(9));
    let text = format!("a0: &a0 x\n{}", (0..12).map(level).collect::<String>());
    assert_eq!(limit(yaml::check(&text)), Some("yaml-aliases"));
    assert_eq!(limit(yaml::check("&a [*a]")), Some("nesting"));
    assert_eq!(limit(yaml::check(&format!("[{}]", "1,".repeat(4_000_000)))), Some("tokens"));
}

#[test]
fn brackets_in_strings_and_comments_are_no_levels() {
    let open = "[{".repeat(200);
    for text in [
        format!("a: x{open}\n# {open}\nb: '{open}''{open}'\nc: \"\\\"{open}\"\n"),
        format!("a: it's\n  {open}\n  \"\nb: [it's, \"{open}\"] # {open}\n"),
        format!("- a: |\n    {open}\n\n     '\n    {open}\n  b: >2-\n       \"\n    {open}\n- !!str &c |\n {open}\n"),
        format!("a:\r\n  |\r\n {open}\r\n"),
    ] {
        assert!(yaml::from_str::<Value>(&text).is_ok(), "{text}");
        assert_eq!(limit(yaml::check(&format!("{text}---\n{open}"))), Some("nesting"), "{text}");
    }
    assert_eq!(limit(check_json(json!([format!("\\\"{open}"), "\\", open]).to_string().as_bytes())), None);
    let numbers = "1.5, ".repeat(200);
    assert_eq!(limit(check_toml(&format!("a = '{open}' # {open}\nb = '''\n{open}'''\nc = [{numbers}]"))), None);
    assert_eq!(limit(check_toml(&"[[hosts]\n".repeat(200))), None);
}

proptest! {
    #[test]
    fn yaml_with_any_strings_is_accepted_and_hides_no_brackets_after_it(
        texts in prop::collection::vec("([-a:#'\"|>&*!?,\\]} \n\t\u{85}\\\\]|\\[{120}){0,12}", 3),
    ) {
        let text = yaml_serde::to_string(&json!({ "a": [{ texts[0].clone(): texts[1] }, [texts[2]]] })).unwrap();
        prop_assert_eq!(limit(yaml::check(&text)), None);
        // A syntax error at the start would stop the parser, so only the count of brackets can find these.
        prop_assert_eq!(limit(yaml::check(&format!("- a\nb: 1\n---\n{text}z: {}", "[".repeat(101)))), Some("nesting"));
    }
}
