//! Tests of the verification of signatures, with keys and signatures created at run time.

#![expect(clippy::unwrap_used, reason = "a test")]

use std::sync::LazyLock;

use minisign::KeyPair;
use proptest::prelude::*;

use super::*;
use crate::core::Digest;

static KEYS: LazyLock<Vec<KeyPair>> = LazyLock::new(|| {
    (0..3).map(|_| KeyPair::generate_unencrypted_keypair(minisign::KeyAlgorithm::Ed25519).unwrap()).collect()
});

fn public(index: usize) -> PublicKey {
    KEYS[index].pk.to_base64().parse().unwrap()
}

fn signed(index: usize, data: &[u8], comment: &str) -> (String, Vec<u8>) {
    let made = minisign::sign(None, &KEYS[index].sk, data, Some(comment), Some("x")).unwrap();
    (format!("{}.minisig", public(index).id()), made.to_bytes())
}

fn policy(threshold: usize, accept: bool) -> Policy {
    Policy::new((0..3).map(|i| (format!("s{i}"), public(i))).collect(), threshold, accept)
}

fn day(text: &str) -> NaiveDate {
    date(text).unwrap()
}

/// The result for one file.
fn status(data: &[u8], file: (String, Vec<u8>)) -> SignatureStatus {
    check_signatures(data, &[file], &policy(1, false), day("2026-06-01"))[0].status.clone()
}

#[test]
fn signature_status_distinguishes_valid_expired_wrong_and_unknown_key() {
    let (data, plain) = (b"{}".as_slice(), "provision bundle");
    assert_eq!(status(data, signed(0, data, plain)), SignatureStatus::Valid { until: None });
    let on = |d: &str| status(data, signed(0, data, &format!("{plain} expires:{d}")));
    assert_eq!(on("2026-06-01"), SignatureStatus::Valid { until: Some(day("2026-06-01")) });
    assert_eq!(on("2026-05-31"), SignatureStatus::Expired { until: day("2026-05-31") });
    assert_eq!(on("2027-01-01 expires:2026-01-01"), SignatureStatus::Expired { until: day("2026-01-01") });
    for bad in ["", "never", "2026-6-1", "2026-02-30", "+2026-06-01", "2027-01-01Z"] {
        assert!(matches!(on(bad), SignatureStatus::Wrong { .. }), "{bad}");
    }
    assert!(matches!(status(b"{} ", signed(0, data, plain)), SignatureStatus::Wrong { .. }));
    let stranger = KeyPair::generate_unencrypted_keypair(minisign::KeyAlgorithm::Ed25519).unwrap();
    let by = minisign::sign(None, &stranger.sk, data, Some(plain), None).unwrap().to_bytes();
    assert_eq!(status(data, ("x".into(), by)), SignatureStatus::UnknownKey);
}

/// A key of another person may have the id of a signer's key, and two signers may have keys with the same id.
#[test]
fn signer_is_identified_by_key_and_not_by_key_id() {
    let data = b"{}".as_slice();
    let mut bytes = *public(1).as_bytes();
    bytes[2..10].copy_from_slice(&public(0).as_bytes()[2..10]);
    let twin: PublicKey = STANDARD.encode(bytes).parse().unwrap();
    // The signature by key 1, with the id of key 0.
    let (name, made) = signed(1, data, "c");
    let text = String::from_utf8(made).unwrap();
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let mut raw = STANDARD.decode(&lines[1]).unwrap();
    raw[2..10].copy_from_slice(&public(0).as_bytes()[2..10]);
    lines[1] = STANDARD.encode(&raw);
    let forged = (name, (lines.join("\n") + "\n").into_bytes());
    assert!(matches!(status(data, forged.clone()), SignatureStatus::Wrong { .. }));
    let both = Policy::new(vec![("a".into(), public(0)), ("b".into(), twin)], 2, false);
    let seen = check_signatures(data, &[forged, signed(0, data, "c")], &both, day("2026-06-01"));
    assert_eq!(seen.iter().map(|s| s.signer.as_deref().unwrap()).collect::<Vec<_>>(), ["b", "a"]);
    assert_eq!(decide(&seen, &both), Verdict::Trusted);
    // Two signers with the same key count as one.
    let twice = Policy::new(vec![("a".into(), public(1)), ("b".into(), twin)], 2, false);
    assert_eq!(
        decide(
            &check_signatures(data, &[signed(1, data, "c"), signed(1, data, "d")], &twice, day("2026-06-01")),
            &twice
        ),
        Verdict::Refused
    );
}

#[test]
fn allow_unsigned_bundle_accepts_missing_but_not_wrong_signatures() {
    let (data, today) = (b"{}".as_slice(), day("2026-06-01"));
    let with =
        |files: &[(String, Vec<u8>)]| decide(&check_signatures(data, files, &policy(2, true), today), &policy(2, true));
    assert_eq!(with(&[]), Verdict::AcceptedUnsigned);
    assert_eq!(with(&[signed(0, data, "c")]), Verdict::AcceptedUnsigned);
    assert_eq!(with(&[signed(0, data, "expires:2020-01-01")]), Verdict::AcceptedUnsigned);
    assert_eq!(with(&[signed(0, b"other", "c")]), Verdict::Refused);
    assert_eq!(with(&[("x".into(), b"half".to_vec())]), Verdict::Refused);
    assert_eq!(with(&[signed(0, b"other", "c"), signed(1, data, "c"), signed(2, data, "c")]), Verdict::Trusted);
    // Without signers and without `allow_unsigned_bundle`, no bundle is accepted.
    let nobody = Policy::of(&Trust::default()).unwrap();
    assert_eq!(decide(&check_signatures(data, &[signed(0, data, "c")], &nobody, today), &nobody), Verdict::Refused);
    assert_eq!(decide(&[], &nobody), Verdict::Refused);
}

fn any_date() -> impl Strategy<Value = NaiveDate> {
    (0i32..9999, 1u32..=366).prop_filter_map("no such day", |(y, d)| NaiveDate::from_yo_opt(y, d))
}

fn any_checked() -> impl Strategy<Value = CheckedSignature> {
    let status = prop_oneof![
        3 => Just(SignatureStatus::Valid { until: None }),
        1 => any_date().prop_map(|until| SignatureStatus::Valid { until: Some(until) }),
        1 => Just(SignatureStatus::UnknownKey),
        1 => any_date().prop_map(|until| SignatureStatus::Expired { until }),
        1 => Just(SignatureStatus::Wrong { reason: "x".into() }),
    ];
    (0usize..3, status).prop_map(|(signer, status)| CheckedSignature {
        file: "f".into(),
        key_id: None,
        signer: (status != SignatureStatus::UnknownKey).then(|| format!("s{signer}")),
        comment: None,
        status,
    })
}

proptest! {
    #[test]
    fn signature_threshold_counts_each_signer_once(
        seen in prop::collection::vec(any_checked(), 0..8), more in any_checked(), n in 0usize..5, accept: bool,
    ) {
        let policy = policy(n, accept);
        let valid = |s: &&CheckedSignature| matches!(s.status, SignatureStatus::Valid { .. });
        let signers = (0..3).filter(|i| seen.iter().filter(valid).any(|s| s.signer == Some(format!("s{i}")))).count();
        let verdict = decide(&seen, &policy);
        prop_assert_eq!(count(&seen), signers);
        prop_assert_eq!(absent(&seen, &policy).len(), 3 - signers);
        prop_assert_eq!(verdict == Verdict::Trusted, signers >= n.max(1));
        prop_assert!(accept || verdict != Verdict::AcceptedUnsigned);
        // Neither duplicates nor the order change the result.
        let twice: Vec<CheckedSignature> = seen.iter().rev().chain(&seen).cloned().collect();
        prop_assert_eq!(&decide(&twice, &policy), &verdict);
        // An additional file does not invalidate sufficient signatures.
        let mut longer = seen.clone();
        longer.push(more);
        prop_assert!(verdict != Verdict::Trusted || decide(&longer, &policy) == Verdict::Trusted);
    }

    #[test]
    fn expiry_date_in_signature_comment_survives_round_trip(until in any_date(), version in "(?s).{0,12}") {
        let written = comment(&version, &Digest::of(b"x"), Some(until));
        prop_assert_eq!(expiry(&written), Ok(Some(until)));
        prop_assert_eq!(expiry(&comment(&version, &Digest::of(b"x"), None)), Ok(None));
        prop_assert!(!written.chars().any(char::is_control));
    }

    #[test]
    fn expiry_parser_does_not_panic_on_arbitrary_comment(text in "(?s).{0,60}", tail in "(?s).{0,12}") {
        let _ = expiry(&text);
        let _ = expiry(&format!("{text} expires:{tail}"));
        let _ = date(&tail);
    }

    #[test]
    fn arbitrary_bytes_are_not_a_valid_signature(
        bytes in prop::collection::vec(any::<u8>(), 0..400), data in prop::collection::vec(any::<u8>(), 0..20),
    ) {
        prop_assert_eq!(count(&check_signatures(&data, &[("f".into(), bytes)], &policy(1, false), day("2026-06-01"))), 0);
    }

    /// Random bytes in the format of a signature and of a key.
    #[test]
    fn random_signature_with_random_key_is_not_valid(
        (raw, key) in (prop::collection::vec(any::<u8>(), 60..80), prop::array::uniform32(any::<u8>())),
        global in prop::collection::vec(any::<u8>(), 60..68), kind in prop_oneof![Just(b"Ed"), Just(b"ED"), Just(b"xx")],
        comment in "\\PC{0,40}", own: bool,
    ) {
        let mut bytes = [7_u8; 42];
        bytes[..2].copy_from_slice(b"Ed");
        bytes[10..].copy_from_slice(&key);
        let mut raw = raw;
        raw[..2].copy_from_slice(kind);
        if own {
            raw[2..10].fill(7);
        }
        let text = format!("untrusted comment: x\n{}\ntrusted comment: {comment}\n{}\n", STANDARD.encode(&raw), STANDARD.encode(&global));
        let policy = Policy::new(vec![("any".into(), STANDARD.encode(bytes).parse().unwrap())], 1, false);
        prop_assert_eq!(count(&check_signatures(b"{}", &[("f".into(), text.into_bytes())], &policy, day("2026-06-01"))), 0);
    }

    /// No byte of the data, the signature or its trusted comment can be changed or removed.
    #[test]
    fn signature_file_with_changed_or_missing_bytes_is_not_valid(at: prop::sample::Index, bit in 0u8..8, cut: bool) {
        let (name, made) = signed(0, b"{\"a\": 1}", "provision bundle expires:2030-01-01");
        let first = made.iter().position(|b| *b == b'\n').unwrap() + 1;
        let at = first + at.index(made.len() - first);
        let mut bytes = made.clone();
        if cut { bytes.truncate(at) } else { bytes[at] ^= 1 << bit }
        // Without its last newline the file still has the same four lines.
        let same = bytes.trim_ascii_end() == made.trim_ascii_end();
        let found = status(b"{\"a\": 1}", (name, bytes));
        prop_assert!(same || !matches!(found, SignatureStatus::Valid { .. }), "{at} {found:?}");
    }
}
