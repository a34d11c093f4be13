//! Validates calendar expressions: the part of `OnCalendar=` (systemd.time(7)) that has the same meaning in every
//! version of systemd.

use chrono::{Datelike as _, NaiveDate};

/// Words that are a whole expression. systemd also has `minutely`, which is refused: a backup every minute is not
/// useful.
const WORDS: [&str; 9] =
    ["hourly", "daily", "weekly", "monthly", "quarterly", "semiannually", "biannually", "annually", "yearly"];
const DAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// Returns what is wrong with an expression, or `None` when it is valid.
///
/// An expression is one of systemd's words, or `[DAYS] [[YEAR-]MONTH-DAY] [HOUR:MINUTE[:SECOND]] [UTC]` with at least
/// one of the first three. A part is `*` or a list of numbers and ranges (`1..5`), each with an optional step (`0/15`).
/// Minute and second are never `*`.
pub(super) fn wrong(text: &str) -> Option<&'static str> {
    if WORDS.contains(&text.strip_suffix(" UTC").unwrap_or(text)) {
        return None;
    }
    if text.trim() != text || text.contains("  ") || !text.is_ascii() {
        return Some("it has too much white space, or a character that is not ASCII");
    }
    let mut parts: Vec<&str> = text.split(' ').collect();
    if parts.last() == Some(&"UTC") {
        parts.pop();
    }
    let mut rest = parts.as_slice();
    let mut seen = false;
    let mut next = |is: fn(&str) -> bool| {
        let (first, others) = rest.split_first().filter(|(first, _)| is(first))?;
        rest = others;
        seen = true;
        Some(*first)
    };
    let days = next(|p| p.starts_with(|c: char| c.is_ascii_alphabetic()));
    let date = next(|p| p.contains('-'));
    let time = next(|p| p.contains(':'));
    if !seen || !rest.is_empty() {
        return Some("it is none of systemd's words, and not days, date and time in this order");
    }
    if days.is_some_and(|days| !days.split(',').all(is_days)) {
        return Some("a day of the week is Mon, Tue, ... or a range like Mon..Fri that ends by Sunday");
    }
    if date.is_some_and(|date| !is_date(date)) {
        return Some("a date is like *-*-01: year, month (1 to 12) and day (1 to 31)");
    }
    if time.is_some_and(|time| !is_time(time)) {
        return Some("a time is like 02:30, 0/6:00 or *:15: hour (0 to 23) and minute (0 to 59), which is never *");
    }
    None
}

/// The longest time between two runs of a valid expression, in seconds. It is never too short: a rarer form of an
/// expression counts as its next longer unit.
pub(in crate::inventory) fn longest_interval_s(text: &str) -> u64 {
    const HOUR: u64 = 3600;
    const DAY: u64 = 24 * HOUR;
    let text = text.strip_suffix(" UTC").unwrap_or(text);
    let word = match text {
        "hourly" => Some(HOUR),
        "daily" => Some(DAY),
        "weekly" => Some(7 * DAY),
        "monthly" => Some(31 * DAY),
        "quarterly" => Some(92 * DAY),
        "semiannually" | "biannually" => Some(184 * DAY),
        "annually" | "yearly" => Some(366 * DAY),
        _ => None,
    };
    if let Some(seconds) = word {
        return seconds;
    }
    let (mut time, mut date, mut days) = (DAY, 0, 0);
    for part in text.split(' ') {
        if part.contains(':') {
            time = if part.starts_with("*:") { HOUR } else { DAY };
        } else if part.contains('-') {
            let all: Vec<&str> = part.rsplit('-').collect();
            date = match all.as_slice() {
                ["*", "*"] | ["*", "*", "*"] => 0,
                [_, "*"] | [_, "*", "*"] => 31 * DAY,
                _ => 366 * DAY,
            };
        } else {
            days = longest_gap(part) * DAY;
        }
    }
    // With both, a day must fit both: the first Monday of a month.
    match (date, days) {
        (0, 0) => time,
        (0, days) => days,
        (date, days) => date + days,
    }
}

/// The most days from a day on which a valid expression runs to the next one, whatever its years are. `None` when it
/// never runs. Unlike [`longest_interval_s`], it is exact for every date.
pub(super) fn longest_pause_days(text: &str) -> Option<u64> {
    let text = text.strip_suffix(" UTC").unwrap_or(text);
    if WORDS.contains(&text) {
        return Some(longest_interval_s(text).div_ceil(86_400));
    }

    let (mut weekdays, mut months, mut days) = ("Mon..Sun", "*", "*");
    for part in text.split(' ').filter(|part| !part.contains(':')) {
        match part.rsplit('-').collect::<Vec<_>>()[..] {
            [day, month, ..] => (days, months) = (day, month),
            _ => weekdays = part,
        }
    }
    let weekdays: Vec<usize> = weekdays.split(',').filter_map(span).flat_map(|(from, to)| from..=to).collect();
    let (months, days) = (values(months, 12), values(days, 31));

    // The days of the week repeat after 28 years. Two such cycles have every pause.
    let dates = NaiveDate::from_ymd_opt(2001, 1, 1)?.iter_days().take_while(|date| date.year() < 2001 + 2 * 28);
    let runs = |date: &NaiveDate| {
        let weekday = date.weekday().num_days_from_monday() as usize;
        months.contains(&date.month()) && days.contains(&date.day()) && weekdays.contains(&weekday)
    };
    let dates: Vec<NaiveDate> = dates.filter(runs).collect();

    dates.iter().zip(dates.iter().skip(1)).map(|(run, next)| (*next - *run).num_days().unsigned_abs()).max()
}

/// The numbers from 1 to `last` that a valid part of a date selects.
fn values(part: &str, last: u32) -> Vec<u32> {
    let selects = |item: &str, value: u32| {
        let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, number(step)));
        let (from, to) = match range.split_once("..") {
            Some((from, to)) => (number(from)?, number(to)?),
            None if step.is_some() => (number(range)?, last),
            None => (number(range)?, number(range)?),
        };
        Some((from..=to).contains(&value) && (value - from).is_multiple_of(step.unwrap_or(1)))
    };
    (1..=last).filter(|value| part == "*" || part.split(',').any(|item| selects(item, *value) == Some(true))).collect()
}

/// The most days from one day of the week in the list to the next.
fn longest_gap(list: &str) -> u64 {
    let on = |at: usize| list.split(',').filter_map(span).any(|(from, to)| (from..=to).contains(&(at % DAYS.len())));
    let (mut longest, mut gap) = (1, 1);
    for at in 0..2 * DAYS.len() {
        if on(at) {
            gap = 1;
        } else {
            gap += 1;
            longest = gap.max(longest);
        }
    }
    longest
}

fn is_days(text: &str) -> bool {
    span(text).is_some()
}

/// The first and the last day of `Mon` or `Mon..Fri`, from 0 for Monday.
fn span(text: &str) -> Option<(usize, usize)> {
    let day = |text: &str| {
        let text = text.to_ascii_lowercase();
        DAYS.iter().position(|day| *day == text || day[..3] == *text)
    };
    match text.split_once("..") {
        // systemd refuses a range that continues after Sunday, the end of the week (`parse_weekdays`).
        Some((from, to)) => day(from).zip(day(to)).filter(|(from, to)| from <= to),
        None => day(text).map(|day| (day, day)),
    }
}

fn is_date(text: &str) -> bool {
    let parts: Vec<&str> = text.split('-').collect();
    let (year, month, day) = match parts.as_slice() {
        [year, month, day] => (*year, *month, *day),
        [month, day] => ("*", *month, *day),
        _ => return false,
    };
    is_part(year, 1970..=2199, true) && is_part(month, 1..=12, true) && is_part(day, 1..=31, true)
}

fn is_time(text: &str) -> bool {
    let parts: Vec<&str> = text.split(':').collect();
    let (hour, minute, second) = match parts.as_slice() {
        [hour, minute] => (*hour, *minute, "0"),
        [hour, minute, second] => (*hour, *minute, *second),
        _ => return false,
    };
    // Several seconds would mean several backups in one minute.
    let one_second = second.len() <= 2 && number(second).is_some_and(|s| s < 60);
    is_part(hour, 0..=23, true) && is_part(minute, 0..=59, false) && one_second
}

fn number(text: &str) -> Option<u32> {
    text.chars().all(|c| c.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

fn is_part(text: &str, within: std::ops::RangeInclusive<u32>, any: bool) -> bool {
    if text == "*" {
        return any;
    }
    let value = |text: &str| number(text).filter(|n| within.contains(n));
    text.split(',').all(|item| {
        let (span, step) = item.split_once('/').map_or((item, None), |(span, step)| (span, Some(step)));
        let spans = match span.split_once("..") {
            Some((from, to)) => value(from).zip(value(to)).is_some_and(|(from, to)| from < to),
            None => value(span).is_some(),
        };
        spans && step.is_none_or(|step| number(step).is_some_and(|n| n > 0 && n <= *within.end()))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{longest_interval_s, longest_pause_days, wrong};

    const RIGHT: [&str; 16] = [
        "daily",
        "weekly UTC",
        "02:30",
        "02:30:15",
        "*:15",
        "*:0/15",
        "0/6:00",
        "Mon 03:00",
        "Mon..Fri 22:00 UTC",
        "sat,Sunday",
        "*-*-01",
        "*-*-1,15 04:00",
        "*-01/3-01",
        "2026..2030-*-* 01:00",
        "12-24 18:00",
        "Mon,Wed..Fri *-*-* 8..18/2:30",
    ];

    #[test]
    fn valid_calendar_expressions_are_accepted_and_invalid_ones_are_refused() {
        for right in RIGHT {
            assert_eq!(wrong(right), None, "{right}");
        }
        for bad in [
            "",
            " ",
            "Daily",
            "minutely",
            "every day",
            "24:00",
            "02:60",
            "02:30:60",
            "*:*",
            "*:*:*",
            "2:3:4:5",
            "02:30 daily",
            "Mon Tue",
            "Moon 02:00",
            "Fri..",
            "Fri..Mon 02:00",
            "Sun..Tue",
            "*-13-01",
            "*-*-32",
            "*-*-0",
            "2026-01",
            "02:30 Europe/Paris",
            "5..1:00",
            "1/0:00",
            "-1:00",
            "02:30\nExecStart=/bin/sh",
            "02:30%n",
            "UTC",
        ] {
            assert!(wrong(bad).is_some(), "{bad:?}");
        }
    }

    #[test]
    fn longest_interval_between_two_runs_of_a_schedule_is_calculated() {
        for (schedule, days) in [
            ("daily", 1),
            ("02:30", 1),
            ("*-*-* 02:30 UTC", 1),
            ("Mon..Fri 22:00 UTC", 3),
            ("sat,Sunday", 6),
            ("Mon,Wed..Fri *-*-* 8..18/2:30", 3),
            ("Mon 03:00", 7),
            ("Mon..Sun 03:00", 1),
            ("*-*-1,15 04:00", 31),
            ("Mon *-*-1..7", 38),
            ("12-24 18:00", 366),
            ("quarterly", 92),
        ] {
            assert_eq!((wrong(schedule), longest_interval_s(schedule)), (None, days * 86_400), "{schedule}");
        }
        assert_eq!([longest_interval_s("*:0/15"), longest_interval_s("hourly UTC")], [3600, 3600]);
    }

    #[test]
    fn longest_pause_of_a_schedule_is_exact() {
        for (schedule, days) in [
            ("hourly", Some(1)),
            ("quarterly UTC", Some(92)),
            ("02:30", Some(1)),
            ("Mon..Fri 22:00", Some(3)),
            ("*-*-1,15 04:00", Some(17)),
            ("*-01/3-01", Some(92)),
            ("*-*-31", Some(61)),
            ("Mon *-*-1..7", Some(35)),
            ("*-02-29 04:00 UTC", Some(1461)),
            ("*-02-30", None),
        ] {
            assert_eq!((wrong(schedule), longest_pause_days(schedule)), (None, days), "{schedule}");
        }
    }

    proptest! {
        #[test]
        fn accepted_calendar_expression_has_no_line_breaks_or_special_characters(
            text in "(Mon|daily|[0-9*/:.,-]{1,6}|\\PC|[\\n%$ ]){0,6}",
        ) {
            if wrong(&text).is_none() {
                prop_assert!(text.chars().all(|c| c.is_ascii_alphanumeric() || "*/:.,- ".contains(c)));
            }
        }
    }
}
