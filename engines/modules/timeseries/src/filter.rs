//! The filter expressions that select series by their labels.

use outboard_sdk::{Error, Result};

use crate::labels::Labels;

const MALFORMED: Error = Error::constant("ERR TSDB: failed parsing labels");

/// Conditions that a series must all meet. At least one of them requires a value.
pub(crate) struct Filter<'a>(Vec<Condition<'a>>);

pub(crate) struct Condition<'a> {
    pub(crate) name: &'a [u8],
    /// The values that it looks for, in order. `None` stands for any value.
    values: Option<Vec<&'a [u8]>>,
    /// Whether a series must have such a label, or must not.
    is_wanted: bool,
}

impl<'a> Filter<'a> {
    pub(crate) fn parse(words: &[&'a [u8]]) -> Result<Filter<'a>> {
        let conditions = words.iter().map(|word| Condition::parse(word).ok_or(MALFORMED));
        let filter = Filter(conditions.collect::<Result<_>>()?);
        if filter.required().next().is_none() {
            return Err("ERR TSDB: please provide at least one matcher".into());
        }
        Ok(filter)
    }

    /// The names of the labels that a series must have, each with its possible values.
    pub(crate) fn required(&self) -> impl Iterator<Item = (&[u8], &[&[u8]])> {
        let wanted = self.0.iter().filter(|condition| condition.is_wanted);
        wanted.filter_map(|condition| Some((condition.name, condition.values.as_deref()?)))
    }

    pub(crate) fn matches(&self, labels: &Labels) -> bool {
        self.0.iter().all(|condition| labels.iter().any(|label| condition.finds(label)) == condition.is_wanted)
    }
}

impl<'a> Condition<'a> {
    /// Parses `name=value`, `name=(value,…)` or `name=`, each also with `!=`.
    fn parse(word: &'a [u8]) -> Option<Condition<'a>> {
        let equals = word.iter().position(|byte| *byte == b'=')?;
        let (name, is_equal) = match word[..equals].strip_suffix(b"!") {
            Some(name) => (name, false),
            None => (&word[..equals], true),
        };
        let values = match &word[equals + 1..] {
            b"" => None,
            b"()" => Some(Vec::new()),
            [b'(', list @ ..] => {
                let mut values = Vec::from_iter(list.strip_suffix(b")")?.split(|byte| *byte == b','));
                values.sort_unstable();
                values.dedup();
                Some(Some(values).filter(|values| !values[0].is_empty())?)
            }
            value => Some(vec![value]),
        };
        // `name=` asks for series without the label.
        let is_wanted = is_equal == values.is_some();
        (!name.is_empty()).then_some(Condition { name, values, is_wanted })
    }

    fn finds(&self, (name, value): (&[u8], &[u8])) -> bool {
        name == self.name && self.values.as_ref().is_none_or(|values| values.binary_search(&value).is_ok())
    }
}
