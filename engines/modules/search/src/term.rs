//! Terms: what an index knows about a document, and what a query asks for.

/// A value with more bytes is stored as that many bytes and its SHA-1.
pub(crate) const WHOLE_BYTES_MAX: usize = 1024;

/// The term that every document has.
pub(crate) const EVERY_DOCUMENT: &[u8] = &[0xff, 0xff];

/// What a term says about an attribute. Never renumber them.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(crate) enum Role {
    /// It has this tag, word or number.
    Value = 0,
    /// It has a word with this stem, which differs from the word.
    Stem = 1,
    /// It sorts by this value.
    Order = 2,
    /// The document lacks it. The value is empty.
    Missing = 3,
    /// It has this word, and so has an earlier attribute. That gives the number of documents with a
    /// word in any field. This role and the next ones are new in `search/2`.
    RepeatedValue = 0x1000,
    /// The same for a stem.
    RepeatedStem = 0x1001,
    /// It has more than one number. The value is empty.
    Several = 0x1002,
}

impl Role {
    pub(crate) fn repeated(self) -> Role {
        if self == Role::Stem { Role::RepeatedStem } else { Role::RepeatedValue }
    }
}

/// Returns a term: two bytes for the position of the attribute and the role, and the value.
pub(crate) fn term(attribute: usize, role: Role, value: &[u8]) -> Vec<u8> {
    let mut term = Vec::with_capacity(2 + value.len().min(WHOLE_BYTES_MAX));
    term.extend_from_slice(&(4 * attribute as u16 + role as u16).to_be_bytes());
    append_shortened(&mut term, value);
    term
}

pub(crate) fn append_shortened(out: &mut Vec<u8>, value: &[u8]) {
    out.extend_from_slice(&value[..value.len().min(WHOLE_BYTES_MAX)]);
    if value.len() > WHOLE_BYTES_MAX {
        out.extend_from_slice(&sha1_smol::Sha1::from(value).digest().bytes());
    }
}

/// The position of the attribute of a term. [`EVERY_DOCUMENT`] has none.
pub(crate) fn attribute_of(term: &[u8]) -> Option<usize> {
    let number = u16::from_be_bytes(*term.first_chunk()?);
    // The roles of `search/2` begin above the numbers of the others.
    (term != EVERY_DOCUMENT).then_some(usize::from(number % Role::RepeatedValue as u16 / 4))
}

/// The value of a term, which may be shortened.
pub(crate) fn value_of(term: &[u8]) -> &[u8] {
    &term[2..]
}

/// The value of a term, unless it is shortened.
pub(crate) fn whole_value_of(term: &[u8]) -> Option<&[u8]> {
    Some(value_of(term)).filter(|value| value.len() <= WHOLE_BYTES_MAX)
}

/// Returns the lowest bytes that are above all terms with this beginning.
pub(crate) fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX).expect("an attribute's first byte is small");
    let mut after = prefix[..=last].to_vec();
    after[last] += 1;
    after
}

/// The terms with `start <= term < end`.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Span {
    pub(crate) start: Vec<u8>,
    pub(crate) end: Vec<u8>,
}

impl Span {
    /// The terms whose values begin with a prefix, or with as much of it as terms have.
    pub(crate) fn prefixed(attribute: usize, role: Role, prefix: &[u8]) -> Span {
        let start = term(attribute, role, &prefix[..prefix.len().min(WHOLE_BYTES_MAX)]);
        Span { end: after_prefix(&start), start }
    }

    /// Returns the part of a sorted list that lies in the span.
    pub(crate) fn within<'t>(&self, terms: &'t [Vec<u8>]) -> &'t [Vec<u8>] {
        let terms = &terms[terms.partition_point(|term| *term < self.start)..];
        &terms[..terms.partition_point(|term| *term < self.end)]
    }
}
