//! The file and the line of a host or a variable.

use std::fmt;
use std::rc::Rc;

use super::data::line_of_key;
use crate::core::error::Error;

pub(super) struct File {
    pub(super) name: String,
    pub(super) text: String,
    /// Whether the file is in `group_vars` or `host_vars`.
    pub(super) has_only_variables: bool,
}

#[derive(Clone, Copy)]
enum Position {
    Line(usize),
    /// The number of a key of YAML.
    Key(usize),
}

#[derive(Clone)]
pub(super) struct Place {
    pub(super) file: Rc<File>,
    position: Position,
}

impl Place {
    pub(super) fn of_line(file: &Rc<File>, line: usize) -> Self {
        Self { file: Rc::clone(file), position: Position::Line(line) }
    }

    pub(super) fn of_key(file: &Rc<File>, number: usize) -> Self {
        Self { file: Rc::clone(file), position: Position::Key(number) }
    }

    pub(super) fn error(&self, cause: impl fmt::Display) -> Error {
        let line = match self.position {
            Position::Line(line) => line,
            Position::Key(number) => line_of_key(&self.file.text, number).unwrap_or(1),
        };
        Error::invalid(format!("{}:{line}: {cause}", self.file.name))
    }
}

/// The name at the start of a key. After a typing mistake, like `ansible_password:secret`, the rest is a value.
pub(super) fn shown_name(key: &str) -> &str {
    key.split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c)).next().unwrap_or_default()
}
