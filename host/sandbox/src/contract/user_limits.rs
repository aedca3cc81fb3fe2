//! The limits of a user in the types of the contract, from their form in a context word.

use outboard_access::Split;
use outboard_wire::sender::SentLimits;
use wasmtime::component::{ComponentType, Lower};

/// Maximum size of the limits, or of each of their two words, in bytes. A listener sends far less.
const BYTES_MAX: usize = 64 << 10;

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(enum)]
#[repr(u8)]
pub(super) enum WitCategory {
    #[component(name = "read")]
    Read,
    #[component(name = "write")]
    Write,
    #[component(name = "scripting")]
    Scripting,
    #[component(name = "pubsub")]
    Pubsub,
    #[component(name = "admin")]
    Admin,
    #[component(name = "connection")]
    Connection,
    #[component(name = "transaction")]
    Transaction,
}

#[derive(ComponentType, Lower)]
#[component(variant)]
pub(super) enum WitSubject {
    #[component(name = "all")]
    All,
    #[component(name = "category")]
    Category(WitCategory),
    #[component(name = "command")]
    Command(String),
}

#[derive(ComponentType, Lower)]
#[component(record)]
pub(super) struct WitRule {
    allows: bool,
    subject: WitSubject,
}

/// The type `user-limits` of contract 0.5.
#[derive(ComponentType, Lower)]
#[component(record)]
pub(super) struct WitSplitLimits {
    patterns: Option<Vec<Vec<u8>>>,
    rules: Option<Vec<WitRule>>,
}

#[derive(ComponentType, Lower)]
#[component(variant)]
pub(super) enum WitRefusal {
    #[component(name = "no-replicas")]
    NoReplicas,
    #[component(name = "out-of-memory")]
    OutOfMemory(Vec<String>),
}

/// Returns the type `user-limits` of the current contract, or `None` if the limits are too long.
pub(super) fn whole(limits: SentLimits<'_>) -> Option<String> {
    (limits.bytes() <= BYTES_MAX).then(|| text(&limits.whole()))
}

impl WitSplitLimits {
    /// Returns `None` if the limits are too long.
    pub(super) fn of(split: &Split) -> Option<WitSplitLimits> {
        let (patterns, rules) = (split.patterns.as_deref(), split.rules.as_deref());
        if patterns.into_iter().chain(rules).any(|text| text.len() > BYTES_MAX) {
            return None;
        }
        let patterns = patterns.map(|text| items(text, b' ').map(<[u8]>::to_vec).collect());
        let rules = rules.map(|text| items(text, b' ').filter_map(rule).collect::<Vec<_>>());
        // This rule precedes a refusal if the user has none.
        let rules = rules.filter(|rules| !matches!(rules[..], [WitRule { allows: true, subject: WitSubject::All }]));
        Some(WitSplitLimits { patterns, rules })
    }
}

impl WitRefusal {
    /// Returns the refusal that these limits end with.
    pub(super) fn of(limits: SentLimits<'_>) -> Option<WitRefusal> {
        match limits.refusal()? {
            b"!@noreplicas" => Some(WitRefusal::NoReplicas),
            last => Some(WitRefusal::OutOfMemory(items(last.strip_prefix(b"!@oom=")?, b',').map(text).collect())),
        }
    }
}

fn items(text: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    text.split(move |byte| *byte == separator)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn rule(rule: &[u8]) -> Option<WitRule> {
    let [sign @ (b'+' | b'-'), subject @ ..] = rule else { return None };
    let subject = match subject {
        b"@all" => WitSubject::All,
        b"@read" => WitSubject::Category(WitCategory::Read),
        b"@write" => WitSubject::Category(WitCategory::Write),
        b"@scripting" => WitSubject::Category(WitCategory::Scripting),
        b"@pubsub" => WitSubject::Category(WitCategory::Pubsub),
        b"@admin" => WitSubject::Category(WitCategory::Admin),
        b"@connection" => WitSubject::Category(WitCategory::Connection),
        b"@transaction" => WitSubject::Category(WitCategory::Transaction),
        name => WitSubject::Command(text(name)),
    };
    Some(WitRule { allows: *sign == b'+', subject })
}
