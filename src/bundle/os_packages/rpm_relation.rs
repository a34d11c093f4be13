//! Parses the dependencies of RPM, with all operators of
//! <https://rpm-software-management.github.io/rpm/manual/boolean_dependencies.html>. Pure.

use std::iter::Peekable;

use super::relation::{Op, Relation, Requirement};
use crate::core::error::{Error, Result};

/// How many words one dependency may have, and how many requirements it may expand to.
const MOST: usize = 256;

enum Expression {
    Package(Relation),
    Not(Box<Expression>),
    All(Vec<Expression>),
    Any(Vec<Expression>),
    /// The first operand when the condition holds, and otherwise the second one.
    Either {
        condition: Box<Expression>,
        operands: Box<[Expression; 2]>,
    },
}

/// Parses a line of `Requires`, like `name >= 1.2-3` or `((a with b) or (c if d))`. All its results must hold.
///
/// Errors (`Invalid`): it does not follow the grammar, or is too large.
pub fn parse_rpm(text: &str) -> Result<Vec<Requirement>> {
    requirements(text, true)
}

/// Parses a line of `Conflicts` into what must hold so that there is no conflict.
pub(super) fn parse_rpm_conflict(text: &str) -> Result<Vec<Requirement>> {
    requirements(text, false)
}

fn requirements(text: &str, holds: bool) -> Result<Vec<Requirement>> {
    let words = words(text);
    // Each condition is expanded twice.
    let conditions = words.iter().filter(|word| matches!(**word, "if" | "unless")).count();
    let is_small = words.len() <= MOST && conditions <= MOST.ilog2() as usize;
    let mut words = words.into_iter().peekable();

    let expression = is_small.then(|| operand(&mut words)).flatten().filter(|_| words.next().is_none());
    expression.and_then(|expression| expression.expanded(holds)).ok_or_else(|| {
        Error::invalid(format!("the dependency `{:.200}` cannot be read, or is too large", text.trim()))
            .hint("ask the repository's owner to correct it, or name another version as NAME=VERSION")
    })
}

/// The parentheses of expressions are words of their own. Others are a part of a name, like in `config(setup)`.
fn words(text: &str) -> Vec<&str> {
    if !text.trim_start().starts_with('(') {
        return text.split_whitespace().collect();
    }

    let mut all = Vec::new();
    for word in text.split_whitespace() {
        let inner = word.trim_start_matches('(');
        let closing = inner.matches(')').count().saturating_sub(inner.matches('(').count());
        let closing = closing.min(inner.len() - inner.trim_end_matches(')').len());

        all.extend(std::iter::repeat_n("(", word.len() - inner.len()));
        all.extend(Some(&inner[..inner.len() - closing]).filter(|name| !name.is_empty()));
        all.extend(std::iter::repeat_n(")", closing));
    }
    all
}

type Words<'a> = Peekable<std::vec::IntoIter<&'a str>>;

fn operand(words: &mut Words<'_>) -> Option<Expression> {
    let name = words.next().filter(|word| *word != ")")?;
    if name == "(" {
        return in_parentheses(words).filter(|_| words.next() == Some(")"));
    }

    let constraint = match words.next_if(|word| Op::parse(word).is_some()) {
        Some(op) => Some((Op::parse(op)?, words.next()?.to_owned())),
        None => None,
    };
    Some(Expression::Package(Relation::new(name, constraint)))
}

fn in_parentheses(words: &mut Words<'_>) -> Option<Expression> {
    let first = operand(words)?;
    let Some(operator) = words.next_if(|word| *word != ")") else { return Some(first) };
    if let "if" | "unless" = operator {
        let condition = Box::new(operand(words)?);
        let condition = if operator == "if" { condition } else { Box::new(Expression::Not(condition)) };
        // Without `else`, `if` holds when its condition does not, and `unless` does not hold.
        let otherwise = match words.next_if_eq(&"else") {
            Some(_) => operand(words)?,
            None if operator == "if" => Expression::All(Vec::new()),
            None => Expression::Any(Vec::new()),
        };
        return Some(Expression::Either { condition, operands: Box::new([first, otherwise]) });
    }

    let mut operands = vec![first, operand(words)?];
    while words.next_if_eq(&operator).is_some() {
        operands.push(operand(words)?);
    }
    match operator {
        "and" => Some(Expression::All(operands)),
        "or" => Some(Expression::Any(operands)),
        "with" | "without" => of_one_package(operands, operator == "with"),
        _ => None,
    }
}

/// The packages of the first operand that satisfy all others, or none of them.
fn of_one_package(operands: Vec<Expression>, satisfies: bool) -> Option<Expression> {
    let mut operands = operands.into_iter();
    let mut alternatives = operands.next()?.alternatives()?;

    for operand in operands {
        let others = operand.alternatives()?;
        if satisfies {
            let with = |own: &Relation, other: &Relation| Relation {
                with: [&own.with[..], std::slice::from_ref(other)].concat(),
                ..own.clone()
            };
            alternatives =
                alternatives.iter().flat_map(|own| others.iter().map(move |other| with(own, other))).collect();
        } else {
            alternatives.iter_mut().for_each(|own| own.without.extend_from_slice(&others));
        }
        if alternatives.iter().map(size).sum::<usize>() > MOST {
            return None;
        }
    }
    Some(Expression::Any(alternatives.into_iter().map(Expression::Package).collect()))
}

fn size(relation: &Relation) -> usize {
    1 + relation.with.iter().chain(&relation.without).map(size).sum::<usize>()
}

impl Expression {
    /// `None` for an expression that is not about one package.
    fn alternatives(self) -> Option<Vec<Relation>> {
        match self {
            Self::Package(relation) => Some(vec![relation]),
            Self::Any(all) => Some(all.into_iter().map(Self::alternatives).collect::<Option<Vec<_>>>()?.concat()),
            _ => None,
        }
    }

    /// The conjunctive normal form of the expression, or of its opposite. `None` when that is too large.
    fn expanded(&self, holds: bool) -> Option<Vec<Requirement>> {
        let each = |all: &[Self]| all.iter().map(|one| one.expanded(holds)).collect::<Option<Vec<_>>>();
        let all = match (self, holds) {
            (Self::Package(relation), true) => vec![Requirement { any: vec![relation.clone()], when: Vec::new() }],
            (Self::Package(relation), false) => vec![Requirement { any: Vec::new(), when: vec![relation.clone()] }],
            (Self::Not(inner), _) => inner.expanded(!holds)?,
            (Self::All(all), true) | (Self::Any(all), false) => each(all)?.concat(),
            (Self::Any(all), true) | (Self::All(all), false) => one_of(each(all)?)?,
            (Self::Either { condition, operands }, _) => {
                let [then, otherwise] = &**operands;
                let case =
                    |operand: &Self, unless: bool| one_of(vec![operand.expanded(holds)?, condition.expanded(unless)?]);
                [case(then, false)?, case(otherwise, true)?].concat()
            }
        };
        (all.len() <= MOST).then_some(all)
    }
}

/// The requirements that hold when one of these lists does.
fn one_of(lists: Vec<Vec<Requirement>>) -> Option<Vec<Requirement>> {
    let either = |own: &Requirement, other: &Requirement| Requirement {
        any: [own.any.as_slice(), &other.any].concat(),
        when: [own.when.as_slice(), &other.when].concat(),
    };
    lists.iter().try_fold(vec![Requirement::default()], |all, list| {
        let product = all.iter().flat_map(|own| list.iter().map(move |other| either(own, other)));
        (all.len() * list.len() <= MOST).then(|| product.collect())
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shown(parsed: Result<Vec<Requirement>>) -> String {
        let one = |own: &Requirement| own.when.iter().fold(own.to_string(), |text, when| format!("{text} if {when}"));
        parsed.map_or_else(|error| error.to_string(), |all| all.iter().map(one).collect::<Vec<_>>().join("; "))
    }

    #[test]
    fn each_operator_of_rpm_is_expanded_to_requirements() {
        for (text, expanded) in [
            ("libc.so.6(GLIBC_2.34)(64bit)", "libc.so.6(GLIBC_2.34)(64bit)"),
            ("bash >= 0:5-1", "bash (>= 0:5-1)"),
            ("(a or b > 1)", "a | b (> 1)"),
            ("(a and b)", "a; b"),
            ("(a = 1 if config(b))", "a (= 1) if config(b)"),
            ("(dist(a) < 3 with dist(a) >= 2.5)", "dist(a) (< 3) with dist(a) (>= 2.5)"),
            ("((a or b) without c()(64bit))", "a without c()(64bit) | b without c()(64bit)"),
            ("((a and b) if (c or d))", "a if c; a if d; b if c; b if d"),
            ("(a if (b and c))", "a if b if c"),
            ("(a if b else c)", "a if b; c | b"),
            ("( (a and b) or c )", "a | c; b | c"),
            ("((a unless b) or c)", "a | b | c; c if b"),
        ] {
            assert_eq!(shown(parse_rpm(text)), expanded);
        }
        assert_eq!(shown(parse_rpm_conflict("(a and b)")), " if a if b");
        assert_eq!(shown(parse_rpm_conflict("(a unless b)")), "b if a");
    }

    #[test]
    fn broken_and_huge_dependencies_are_refused() {
        let wide = format!("({}a)", "(a and b) or ".repeat(20));
        let deep = format!("{}a{}", "(a if ".repeat(100), " else b)".repeat(100));
        for text in
            ["(a", "a b", "(a or b and c)", "((a and b) with c)", "(a if)", "()", &"(".repeat(100_000), &wide, &deep]
        {
            assert!(shown(parse_rpm(text)).contains("cannot be read"), "{text:.40}");
        }
    }

    proptest! {
        #[test]
        fn parser_does_not_panic_on_arbitrary_text(text in "\\PC{0,60}|(\\(|\\)|a| |or |if |with |else |>= ){0,20}") {
            let _ = parse_rpm(&text);
        }
    }
}
