//! Reads an inventory in INI. No error quotes a line, which may have a password.

use std::rc::Rc;

use super::data::{self, Data};
use super::groups::{Groups, Owner, Scope, Variable};
use super::place::{File, Place};
use super::words::words;
use crate::core::error::Result;
use crate::core::escape::environment_words;

/// What the lines below a header are, with the name of its group.
#[derive(Clone, Copy)]
enum Section<'a> {
    Hosts(&'a str),
    Children(&'a str),
    Variables(&'a str),
}

pub(super) fn read(groups: &mut Groups, file: &Rc<File>) -> Result<()> {
    let mut section = Section::Hosts("all");

    for (index, line) in file.text.lines().map(str::trim).enumerate() {
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }

        let place = Place::of_line(file, index + 1);
        if let Some(title) = header(line) {
            section = section_of(title, &place)?;
            groups.add_group(title.split(':').next().unwrap_or(title));
            continue;
        }

        match section {
            Section::Hosts(group) => read_host(groups, group, line, &place)?,
            Section::Children(group) => groups.add_child(group, line.split([' ', '\t', '#']).next().unwrap_or(line)),
            Section::Variables(group) => read_variable(groups, group, line, place)?,
        }
    }
    Ok(())
}

/// The text between the brackets of a header.
fn header(line: &str) -> Option<&str> {
    let (title, rest) = line.strip_prefix('[')?.split_once(']')?;
    let rest = rest.trim_start();
    (rest.is_empty() || rest.starts_with(['#', ';'])).then_some(title)
}

fn section_of<'a>(title: &'a str, place: &Place) -> Result<Section<'a>> {
    let (group, kind) = title.split_once(':').unwrap_or((title, "hosts"));
    let is_name = !group.is_empty() && !group.contains(char::is_whitespace);

    match kind {
        "hosts" if is_name => Ok(Section::Hosts(group)),
        "children" if is_name => Ok(Section::Children(group)),
        "vars" if is_name => Ok(Section::Variables(group)),
        _ => Err(place
            .error("this is not the header of a section")
            .hint("write [GROUP], [GROUP:children] or [GROUP:vars], without blanks")),
    }
}

fn read_host(groups: &mut Groups, group: &str, line: &str, place: &Place) -> Result<()> {
    let hint = "write the line like `node1 ansible_host=192.0.2.11 note='two words'`";
    let words = words(line).ok_or_else(|| place.error("a quote is not closed").hint(hint))?;
    let Some((pattern, assignments)) = words.split_first() else { return Ok(()) };

    let mut variables = Scope::new();
    for (index, word) in assignments.iter().enumerate() {
        let malformed = || place.error(format!("word {} of the line is not NAME=VALUE", index + 2)).hint(hint);
        let (name, text) = word.split_once('=').ok_or_else(malformed)?;
        variables.insert(name.to_owned(), Variable::new(literal(text), place.clone()));
    }
    groups.add_hosts(group, pattern, variables, place)
}

fn read_variable(groups: &mut Groups, group: &str, line: &str, place: Place) -> Result<()> {
    let Some((name, text)) = line.split_once('=') else {
        let hint = "write the line like `ansible_user=admin`, or move it below the header of its group";
        return Err(place.error("this line of variables is not NAME=VALUE").hint(hint));
    };

    let text = text.trim();
    let has_quotes = text.contains(['"', '\'']);
    let text = text.split_once(" #").filter(|_| !has_quotes).map_or(text, |(value, _)| value.trim_end());

    let variable = Variable::new(literal(text), place);
    groups.scopes_mut(Owner::Group(group)).inline.insert(name.trim().to_owned(), variable);
    Ok(())
}

/// Ansible reads a value as a literal of Python if it is one. Lists and dictionaries of Python are YAML too.
fn literal(text: &str) -> Data {
    if text.starts_with(['"', '\'']) {
        return Data::Text(environment_words(text).into_iter().next().unwrap_or_default());
    }

    let is_template = text.starts_with("{{") || text.starts_with("{%");
    if text.starts_with(['[', '{'])
        && !is_template
        && let Ok(document) = data::parse("", text)
    {
        return document.root;
    }
    Data::Text(text.to_owned())
}
