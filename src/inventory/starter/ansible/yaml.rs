//! Reads an inventory or a file of variables in YAML or JSON.

use std::rc::Rc;

use super::data::{self, Data, Entry};
use super::groups::{Groups, Owner, Scope, Variable};
use super::place::{File, Place, shown_name};
use crate::core::error::Result;

pub(super) const DYNAMIC_HINT: &str =
    "run `ansible-inventory -i FILE --list --yaml >hosts.yaml`, and convert hosts.yaml";

pub(super) fn read_inventory(groups: &mut Groups, file: &Rc<File>) -> Result<()> {
    for group in top_entries(groups, file)? {
        if group.key == "plugin" && matches!(group.value, Data::Text(_)) {
            return Err(Place::of_key(file, group.number)
                .error("this configures a dynamic inventory")
                .hint(DYNAMIC_HINT));
        }
        read_group(groups, file, group)?;
    }
    Ok(())
}

pub(super) fn read_variables(groups: &mut Groups, owner: Owner<'_>, file: &Rc<File>) -> Result<()> {
    let variables = scope(file, top_entries(groups, file)?);
    groups.scopes_mut(owner).of_files.extend(variables);
    Ok(())
}

fn top_entries(groups: &mut Groups, file: &Rc<File>) -> Result<Vec<Entry>> {
    let document = data::parse(&file.name, &file.text)?;
    for key in &document.repeated_keys {
        groups.notes.push(format!("{} has the key {} twice, and the first is not used", file.name, shown_name(key)));
    }

    mapping(document.root, "the file", &Place::of_line(file, 1))
}

fn read_group(groups: &mut Groups, file: &Rc<File>, group: Entry) -> Result<()> {
    let Entry { key: name, number, value } = group;
    if let Data::Text(_) | Data::Encrypted(_) | Data::List(_) = value {
        groups.notes.push(format!("{}: {} is not a group, and is not used", file.name, shown_name(&name)));
        return Ok(());
    }

    groups.add_group(&name);
    for section in mapping(value, "the group", &Place::of_key(file, number))? {
        match section.key.as_str() {
            "vars" => {
                let variables = scope(file, section_entries(file, section)?);
                groups.scopes_mut(Owner::Group(&name)).inline.extend(variables);
            }
            "hosts" => {
                for host in section_entries(file, section)? {
                    let place = Place::of_key(file, host.number);
                    let variables = scope(file, mapping(host.value, "the value of this host", &place)?);
                    groups.add_hosts(&name, &host.key, variables, &place)?;
                }
            }
            "children" => {
                for child in section_entries(file, section)? {
                    groups.add_child(&name, &child.key);
                    read_group(groups, file, child)?;
                }
            }
            other => groups.notes.push(format!(
                "{}: the key {} of the group {} is not used: a group has only hosts, children and vars",
                file.name,
                shown_name(other),
                shown_name(&name)
            )),
        }
    }
    Ok(())
}

/// The entries of `hosts`, `children` or `vars`. Ansible accepts a single name in place of them.
fn section_entries(file: &Rc<File>, section: Entry) -> Result<Vec<Entry>> {
    match section.value {
        Data::Text(key) => Ok(vec![Entry { key, number: section.number, value: Data::Null }]),
        other => mapping(other, &format!("`{}`", section.key), &Place::of_key(file, section.number)),
    }
}

fn mapping(data: Data, subject: &str, place: &Place) -> Result<Vec<Entry>> {
    match data {
        Data::Map(entries) => Ok(entries),
        Data::Null => Ok(Vec::new()),
        Data::Text(_) | Data::Encrypted(_) | Data::List(_) => Err(place
            .error(format!("{subject} is not a mapping"))
            .hint("write each entry on a line of its own as `NAME:` or `NAME: VALUE`, without a dash")),
    }
}

fn scope(file: &Rc<File>, entries: Vec<Entry>) -> Scope {
    entries
        .into_iter()
        .map(|entry| (entry.key, Variable::new(entry.value, Place::of_key(file, entry.number))))
        .collect()
}
