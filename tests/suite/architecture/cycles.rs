//! Files do not use each other in a cycle. Uses between a module and its submodules do not count.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{product, sources};

/// The path of a module, like `["plan", "leave"]`.
type Module = Vec<String>;
/// The code of each module.
type Code = BTreeMap<Module, String>;

/// The paths at the start of the text: `a::{b, c as d}` has `a::b` with the name `b`, and `a::c` with the name `d`.
fn paths(text: &str) -> Vec<(String, &str)> {
    let (path, rest) = text.split_at(text.find(|c: char| !c.is_alphanumeric() && !"_:".contains(c)).unwrap());
    let Some(list) = rest.strip_prefix('{') else { return vec![(path.into(), path.rsplit(':').next().unwrap())] };
    let items = list.split('}').next().unwrap().split(',').map(str::split_whitespace);
    items.filter_map(|mut words| Some((format!("{path}{}", words.clone().next()?), words.next_back()?))).collect()
}

/// The module that defines what `path` names in `from`. Follows re-exports.
fn resolve(code: &Code, from: &Module, path: &str) -> Module {
    let mut at = from.clone();
    for word in path.split("::") {
        let child = [&at[..], &[word.to_owned()]].concat();
        match word {
            "crate" => at.clear(),
            "super" => drop(at.pop()),
            _ if code.contains_key(&child) => at = child,
            _ => {
                let exports = ["pub use ", ") use "].into_iter().flat_map(|start| code[&at].split(start).skip(1));
                let export = exports.flat_map(paths).find(|(_, name)| *name == word);
                return export.map_or(at.clone(), |(path, _)| resolve(code, &at, &path));
            }
        }
    }
    at
}

/// The modules that are in a cycle, or between two cycles.
fn in_cycles(code: &Code) -> BTreeSet<String> {
    let mut uses = BTreeSet::new();
    for (from, text) in code {
        let starts = text.match_indices("crate::").chain(text.match_indices("super::")).map(|(at, _)| at);
        let used = starts.filter(|at| !text[..*at].ends_with(':')).flat_map(|at| paths(&text[at..]));
        let used = used.map(|(path, _)| resolve(code, from, &path));
        uses.extend(
            used.filter(|to| !to.starts_with(from) && !from.starts_with(to)).map(|to| (from.join("::"), to.join("::"))),
        );
    }
    loop {
        let (users, used): (BTreeSet<String>, BTreeSet<String>) = uses.iter().cloned().unzip();
        if users == used {
            return users;
        }
        uses.retain(|(from, to)| used.contains(from) && users.contains(to));
    }
}

#[test]
fn files_do_not_use_each_other_in_a_cycle() {
    let (root, mut files) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), Vec::new());
    sources(&root, &mut files);
    files.retain(|file| !file.to_string_lossy().ends_with("tests.rs") && !file.starts_with(root.join("fake")));
    let module = |file: &Path| -> Module {
        let name = file.strip_prefix(&root).unwrap().with_extension("");
        name.iter().filter(|part| *part != "mod" && *part != "lib").map(|part| part.display().to_string()).collect()
    };
    let mut code: Code = files.iter().map(|file| (module(file), product(file))).collect();
    assert_eq!(in_cycles(&code), BTreeSet::new());

    // A cycle through a re-export is found.
    *code.get_mut(&module(&root.join("engine/cancel.rs"))).unwrap() += "use crate::engine::{Journal as J};";
    assert!(in_cycles(&code).contains("engine::journal"));
}
