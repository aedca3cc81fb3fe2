//! The lines about triggers and key types, which are called *notes* here.
//!
//! Released programs make a [`Part`] with a literal, and read the text that a cluster keeps. So notes
//! are kept like renames: as the rules of a conversion that no engine can have.

use crate::description::{Action, Converts, Part, Rule};

/// The source and the target of that conversion. A layout would have a number.
const NOTES: &str = "notes";
/// Maximum length of a field of a rule, in bytes. A longer word continues in the next field.
const FIELD_BYTES_MAX: usize = 256;

impl Converts {
    /// Whether this stands for notes, and not for a conversion.
    pub(crate) fn has_notes(&self) -> bool {
        self.source == NOTES
    }
}

impl Part {
    pub(crate) fn add_note(&mut self, words: &[&str]) {
        let mut fields = Vec::new();
        for mut word in words.iter().copied() {
            while !word.is_empty() {
                let (field, rest) = word.split_at(word.floor_char_boundary(FIELD_BYTES_MAX));
                fields.push(field.to_owned());
                word = rest;
            }
        }
        let at = self.converts.iter().position(Converts::has_notes).unwrap_or_else(|| {
            // Renames stay first, and the conversion whose rules are being read stays last.
            let at = usize::from(self.converts.first().is_some_and(Converts::has_renames));
            let [source, target] = [NOTES; 2].map(str::to_owned);
            self.converts.insert(at, Converts { source, target, rules: Vec::new(), others: Action::Copies });
            at
        });
        self.converts[at].rules.push(Rule { number: self.first, action: Action::Keeps, fields });
    }

    /// The words of each note.
    pub(crate) fn notes(&self) -> impl Iterator<Item = Vec<&str>> {
        let rules = self.converts.iter().filter(|it| it.has_notes()).flat_map(|notes| &notes.rules);
        rules.map(|rule| rule.fields.iter().map(String::as_str).collect())
    }
}
