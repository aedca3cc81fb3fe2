//! Judges what a change of the engine means for the keys whose type a module defines.

use crate::description::{Description, Part};
use crate::key_form::KeyForm;
use crate::rename;
use crate::text::whole_type;
use crate::types::{Member, Type};

/// The note of a description that lists every stored form which its engine reads.
const COMPLETE: &str = "keytypes";

/// A line `keytype`: a form that an engine reads.
#[derive(PartialEq)]
pub(crate) struct Readable<'a> {
    pub(crate) form: KeyForm,
    /// `current`, or `checked` or `unchecked` for an encoding that the module converts.
    pub(crate) how: &'a str,
    /// `None` if only the module knows the format.
    pub(crate) kind: Option<Type>,
}

impl<'a> Readable<'a> {
    pub(crate) fn parse(words: &[&'a str]) -> Option<Readable<'a>> {
        let ["keytype", name, encoding, hash, how @ ("current" | "checked" | "unchecked"), kind @ ..] = words else {
            return None;
        };
        let form = KeyForm::new(name, encoding.parse().ok()?, u32::from_str_radix(hash, 16).ok()?)?;
        Some(Readable { form, how, kind: whole_type(&kind.concat()) })
    }
}

/// What happens to the keys of one form, from the mildest to the worst.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum KeyFate {
    /// Their module is removed. They stay until it returns.
    Rest,
    /// The module converts them, and nothing checks the result.
    Unchecked,
    /// The change may be a mistake.
    Doubtful,
    /// Their module no longer has the type. That stops the change unless an operator accepts it.
    Unseen,
    /// The engine has the type, but would not open with these keys.
    Unreadable,
}

/// A finding about the keys of one form.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct KeyFinding {
    /// What happens to them.
    pub fate: KeyFate,
    /// Names their type and its module.
    pub subject: String,
    /// The stored name of the type.
    name: String,
    /// Continues a sentence about the keys.
    reason: String,
}

impl KeyFinding {
    /// Another finding about the same keys.
    pub(crate) fn with(&self, fate: KeyFate, reason: String) -> KeyFinding {
        KeyFinding { fate, reason, ..self.clone() }
    }

    /// Describes it for this many keys, of which one is in `database` and may be known in quotes.
    pub fn describe(&self, count: u64, database: u32, example: Option<&str>) -> String {
        let KeyFinding { subject, name, reason, .. } = self;
        let (keys, search) = (if count == 1 { "key" } else { "keys" }, format!("see SCAN 0 TYPE {name}"));
        let example = example.map_or(search, |key| format!("{}{key}", if count == 1 { "" } else { "such as " }));
        format!("{count} {keys} of {subject} ({example} in database {database}) {reason}")
    }
}

impl Description {
    /// Declares that the description lists every stored form which the engine reads. An engine of
    /// contract 0.5 lists none itself, so `found` has those that a trial has shown.
    pub fn with_key_types(mut self, found: &[KeyForm]) -> Description {
        if let Some(base) = self.parts.iter_mut().find(|part| part.first == 0) {
            base.add_note(&[COMPLETE]);
            for KeyForm { name, encoding, hash } in found {
                base.add_note(&["keytype", name, &encoding.to_string(), &format!("{hash:08x}"), "current", "raw"]);
            }
        }
        self
    }

    /// Whether it is known to list every stored form which the engine reads.
    pub fn lists_key_types(&self) -> bool {
        self.part(0).is_some_and(|base| base.notes().any(|words| words == [COMPLETE]))
    }

    /// Whether a part has a key type with this name.
    pub fn has_key_type(&self, name: &str) -> bool {
        self.parts.iter().flat_map(Part::notes).any(|words| words.starts_with(&["keytype", name]))
    }

    /// The part that has a type, and the forms that it reads. The current one is the first.
    pub(crate) fn key_type(&self, name: &str) -> Option<(&Part, Vec<Readable<'_>>)> {
        self.parts.iter().find_map(|part| {
            let own = part.notes().filter(|words| words.get(1) == Some(&name));
            let forms: Vec<_> = own.filter_map(|words| Readable::parse(&words)).collect();
            (!forms.is_empty()).then_some((part, forms))
        })
    }

    /// Judges the keys of a form for a change from these tables to the engine `target`, which must be
    /// [complete](Description::with_key_types). Returns `None` if there is nothing to say.
    pub fn judge_keys(&self, form: &KeyForm, target: &Description, is_back: bool) -> Option<KeyFinding> {
        target.lists_key_types().then_some(())?;
        let (name, whose) = (&form.name, if is_back { "the old engine" } else { "the new engine" });
        let (before, after) = (self.key_type(name), target.key_type(name));
        let (fate, reason) = match (&before, &after) {
            (None, None) => return None,
            (Some((owner, _)), None) => self.without_type(name, owner, target, is_back),
            (_, Some((part, forms))) => {
                with_type(form, before.as_ref().map_or(&[], |(_, forms)| forms), (forms, part.first == 0), whose)?
            }
        };
        let owner = after.iter().chain(&before).map(|(part, _)| part).find(|part| part.first != 0);
        let subject = owner.map_or(format!("the type {name}"), |part| format!("the type {name} of {}", part.name));
        Some(KeyFinding { fate, subject, name: name.clone(), reason })
    }

    fn without_type(&self, name: &str, owner: &Part, target: &Description, is_back: bool) -> (KeyFate, String) {
        // A module with a new name still has some of its commands.
        let is_same =
            |old: &Part, new: &Part| old.first == new.first || old.commands.iter().any(|it| new.commands.contains(it));
        // A trial does not show which module has a type.
        let owners = self.parts.iter().filter(|part| part.first != 0 && [0, part.first].contains(&owner.first));
        let (staying, leaving): (Vec<&Part>, Vec<&Part>) =
            owners.partition(|old| target.parts.iter().any(|new| is_same(old, new)));
        if staying.is_empty() {
            return (KeyFate::Rest, "would stay as they are until their module returns".to_owned());
        }
        if !leaving.is_empty() {
            let names = leaving.iter().map(|part| &*part.name).collect::<Vec<_>>().join(" or ");
            return (KeyFate::Doubtful, format!("would have no module, which is right if the type belongs to {names}"));
        }
        let reason = match is_back {
            true => "the old engine lacks that type".to_owned(),
            false => format!(
                "the new engine lacks that type; list it in `key_types`, with `.renamed_from(\"{name}\")` if it has a \
                 new name"
            ),
        };
        (KeyFate::Unseen, format!("would answer WRONGTYPE, because {reason}; to accept that: --allow-loss type:{name}"))
    }
}

/// `is_tried` says that the forms `after` the change are only those that a trial has shown.
fn with_type(
    form: &KeyForm,
    before: &[Readable<'_>],
    (after, is_tried): (&[Readable<'_>], bool),
    whose: &str,
) -> Option<(KeyFate, String)> {
    let (encoding, current, known) = (form.encoding, &after[0], before.iter().find(|it| it.form == *form));
    let Some(read) = after.iter().find(|it| it.form == *form) else {
        let member = |it: &Readable<'_>| Some([(String::new(), it.kind.clone()?)]);
        let renamed = |other| rename::likely(&member(known?)?, &member(other)?);
        let reason = match after.iter().find(|it| it.form.encoding == encoding) {
            Some(other) if let Some([old, new]) = renamed(other) => format!(
                "for which {whose} has other fields; if {new} is the new name of {old}, write \
                 #[renamed_from(\"{old}\")] before it"
            ),
            Some(_) => format!("for which {whose} has other fields; undo that change, or make it in a new encoding"),
            None if encoding < current.form.encoding && !is_tried => {
                format!("which {whose} does not read; add it to `reading`, or first write or delete these keys")
            }
            None => format!("which {whose} does not know; use an engine that does, or first delete these keys"),
        };
        return Some((KeyFate::Unreadable, format!("would be unreadable in encoding {encoding}, {reason}")));
    };
    // The change that has brought a conversion has named it.
    if read.how == "current" || known.is_some_and(|it| it.how == read.how) && before[0].form == current.form {
        return None;
    }
    let converted = format!("would be converted from encoding {encoding}");
    let unchecked = format!("{converted} by a function that is not checked");
    let advice = "declare it with `OldEncoding::checked`";
    let narrowed = read.kind.as_ref().zip(current.kind.as_ref()).and_then(|(old, new)| narrowed("value", old, new));
    match (narrowed, read.how == "checked") {
        (None, true) => None,
        (None, false) if read.kind.is_none() => Some((KeyFate::Unchecked, unchecked)),
        (None, false) => Some((KeyFate::Unchecked, format!("{unchecked}; {advice}"))),
        (Some(how), true) => {
            Some((KeyFate::Doubtful, format!("{converted}, and {how}; reading a key that does not fit fails")))
        }
        (Some(how), false) => Some((KeyFate::Doubtful, format!("{unchecked}, and {how}; {advice}"))),
    }
}

/// Says where the type `new` may lack room for a value of the type `old`.
fn narrowed(path: &str, old: &Type, new: &Type) -> Option<String> {
    fn each<T>(
        path: &str,
        [old, new]: [&[(String, T)]; 2],
        compare: fn(&str, &T, &T) -> Option<String>,
    ) -> Option<String> {
        old.iter().find_map(|(name, old)| match new.iter().find(|(same, _)| same == name) {
            Some((_, new)) => compare(&format!("{path}.{name}"), old, new),
            None => Some(format!("{path}.{name} is gone")),
        })
    }
    let members = |path: &str, old: &Vec<Member>, new: &Vec<Member>| each(path, [old, new], narrowed);
    let has_room = match (old, new) {
        (Type::Struct(old), Type::Struct(new)) => return members(path, old, new),
        (Type::Enum(old), Type::Enum(new)) => return each(path, [old, new], members),
        (Type::Option(_), Type::Option(_))
        | (Type::List(_) | Type::Set(_) | Type::Array(..), Type::List(_))
        | (Type::Set(_), Type::Set(_))
        | (Type::Map(_), Type::Map(_))
        | (Type::Tuple(_), Type::Tuple(_))
            if old.inner().len() <= new.inner().len() =>
        {
            return old.inner().into_iter().zip(new.inner()).find_map(|(old, new)| narrowed(path, old, new));
        }
        (Type::Array(old, length), Type::Array(new, room)) if length <= room => return narrowed(path, old, new),
        (Type::Integer { is_signed, bytes }, Type::Integer { is_signed: has_sign, bytes: room }) => {
            old == new || bytes < room && is_signed <= has_sign
        }
        (Type::Integer { bytes: ..=4, .. }, Type::Float) | (Type::Text, Type::Bytes) => true,
        // The old value has become a part of the new one.
        _ => old == new || new.inner().into_iter().any(|inner| narrowed(path, old, inner).is_none()),
    };
    (!has_room).then(|| format!("{path} changes from {old} to {new}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_without_room_for_the_old_values_is_found_at_any_depth() {
        for (old, new, expected) in [
            ("u32", "i64", ""),
            ("u32", "i32", "v changes from u32 to i32"),
            ("i8", "u64", "v changes from i8 to u64"),
            ("u64", "f64", "v changes from u64 to f64"),
            ("u64", "struct{a:string,b:option<u64>}", ""),
            ("option<u16>", "u16", "v changes from option<u16> to u16"),
            ("list<u16>", "set<u16>", "v changes from list<u16> to set<u16>"),
            ("struct{a:u8,b:u8}", "struct{c:bool,a:u8}", "v.b is gone"),
            ("map<string,enum{A,B{n:u64}}>", "map<bytes,enum{B{n:u8},A}>", "v.B.n changes from u64 to u8"),
        ] {
            let [from, to] = [old, new].map(|text| whole_type(text).expect("a type"));
            assert_eq!(narrowed("v", &from, &to).unwrap_or_default(), expected, "{old} -> {new}");
        }
    }
}
