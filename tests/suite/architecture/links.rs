//! Every link in the documentation leads to a page, a heading or a file, and the summary lists every page, and no page
//! is a log of test runs.

use std::path::{Path, PathBuf};

use super::of_kind;

/// The text without blocks of code, whose content is not Markdown.
fn prose(text: &str) -> String {
    let mut code = false;
    let lines = text.lines().filter(|line| {
        let fence = line.trim_start().starts_with("```");
        code ^= fence;
        !code && !fence
    });
    lines.map(|line| format!("{line}\n")).collect()
}

/// The anchor of a heading, as mdBook and GitHub name it.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = text.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | ' '));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// The targets of all links in a text.
fn links(text: &str) -> Vec<String> {
    let ends = text.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
    ends.map(|(target, _)| target.split_whitespace().next().unwrap_or_default().to_owned()).collect()
}

/// The pages of the manual and those at the top of the repository.
fn pages(root: &Path) -> Vec<PathBuf> {
    let mut pages: Vec<PathBuf> = Vec::new();
    of_kind(&root.join("docs"), "md", &mut pages);
    for entry in std::fs::read_dir(root).unwrap() {
        pages.extend(Some(entry.unwrap().path()).filter(|path| path.extension().is_some_and(|e| e == "md")));
    }
    pages
}

/// Whether the text has a date like 2027-01-31 outside backticks, where it is an example of a value.
fn has_date(line: &str) -> bool {
    let shape = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "0");
    line.split('`').step_by(2).any(|text| shape(text).contains("0000-00-00"))
}

/// Evidence of a run belongs in the history, and the runs are those of scripts.
#[test]
fn documentation_has_no_dates_of_runs_and_credits_no_person() {
    const CREDIT: [&str; 6] = ["by hand", "by eye", "by a person", "hand-written", "manually", "manual run"];
    let mut wrong = Vec::new();
    // The references are generated from the help of the program.
    for page in
        pages(Path::new(env!("CARGO_MANIFEST_DIR"))).iter().filter(|p| !p.with_file_name("").ends_with("reference"))
    {
        let text = prose(&std::fs::read_to_string(page).unwrap());
        // The page of a component has the day on which upstream released its chart.
        let dated = text.lines().filter(|line| has_date(line) && !line.starts_with("| Chart |"));
        let words = text.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ");
        let credit = CREDIT.into_iter().filter(|phrase| words.contains(phrase));
        wrong.extend(dated.chain(credit).map(|found| format!("{}: {found}", page.display())));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(has_date("Run on 2027-01-31:") && !has_date("like `key-2027-01-31`"));
}

#[test]
fn documentation_links_resolve_and_the_summary_lists_every_page() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let pages = pages(root);
    let (mut wrong, mut count) = (Vec::new(), 0);
    for page in &pages {
        let text = prose(&std::fs::read_to_string(page).unwrap());
        for link in links(&text).into_iter().filter(|link| !link.contains("://") && !link.starts_with("mailto:")) {
            count += 1;
            let (file, heading) = link.split_once('#').unwrap_or((&link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name("").join(file) };
            let found = target.exists()
                && (heading.is_empty()
                    || prose(&std::fs::read_to_string(&target).unwrap())
                        .lines()
                        .any(|line| line.starts_with('#') && anchor(line) == heading));
            if !found {
                wrong.push(format!("{}: {link}", page.strip_prefix(root).unwrap().display()));
            }
        }
    }
    assert!(count > 100, "only {count} links were read");
    assert!(wrong.is_empty(), "links that lead nowhere:\n{}", wrong.join("\n"));
    let summary = std::fs::read_to_string(root.join("docs/src/SUMMARY.md")).unwrap();
    let book = root.join("docs/src");
    for page in pages.iter().filter_map(|page| page.strip_prefix(&book).ok()).filter(|p| !p.ends_with("SUMMARY.md")) {
        assert!(summary.contains(&format!("({})", page.display())), "SUMMARY.md does not list {}", page.display());
    }
}
