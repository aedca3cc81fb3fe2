//! What the lines `keytype` and `keyshape` of a description say about a key type.

use super::reshape::Reshape;
use super::shape::Shape;
use crate::description::{Description, Part};
use crate::key_form::KeyForm;
use std::collections::BTreeSet;

/// One encoding that an engine reads.
pub(super) struct Reader {
    pub(super) encoding: u32,
    /// The hashes that it reads without a lineage. It writes the first.
    pub(super) hashes: Vec<u32>,
    /// Whether the engine can write it: it is the current one, or has a checked conversion.
    pub(super) is_writable: bool,
    /// `None` if only the module knows the format.
    pub(super) shape: Option<Shape>,
}

/// A key type of one engine.
pub(super) struct Readers {
    /// The name by which it was found.
    pub(super) name: String,
    /// Whether the engine writes keys under that name. An engine without a ledger does not tell.
    pub(super) is_stored_name: bool,
    /// Whether the engine uses the [`Ledger`](super::Ledger).
    pub(super) has_ledger: bool,
    /// The current encoding is the first.
    pub(super) all: Vec<Reader>,
}

impl Readers {
    pub(super) fn current(&self) -> &Reader {
        &self.all[0]
    }

    pub(super) fn of_encoding(&self, encoding: u32) -> Option<&Reader> {
        self.all.iter().find(|reader| reader.encoding == encoding)
    }

    pub(super) fn form(&self, reader: &Reader) -> KeyForm {
        KeyForm { name: self.name.clone(), encoding: reader.encoding, hash: reader.hashes[0] }
    }

    /// The encoding of another engine that this one can write and read again. The latest is best.
    pub(super) fn writable_for<'a>(&self, other: &'a Readers) -> Option<&'a Reader> {
        let can_write = |theirs: &&Reader| {
            let Some(own) = self.of_encoding(theirs.encoding).filter(|own| own.is_writable) else { return false };
            let is_reversible = |(own, theirs)| {
                Reshape::new(own, theirs).conflict.is_none() && Reshape::new(theirs, own).conflict.is_none()
            };
            own.hashes.contains(&theirs.hashes[0])
                || own.shape.as_ref().zip(theirs.shape.as_ref()).is_some_and(is_reversible)
        };
        other.all.iter().filter(|_| self.has_ledger).filter(can_write).max_by_key(|reader| reader.encoding)
    }
}

impl Description {
    /// Whether the engine uses the [`Ledger`](super::Ledger) for a key type.
    #[doc(hidden)]
    pub fn has_key_shapes(&self) -> bool {
        self.parts.iter().flat_map(Part::notes).any(|words| words.first() == Some(&"keyshape"))
    }

    /// The members of the values of all key types, as in `bloom.seed`.
    #[doc(hidden)]
    pub fn key_fields(&self) -> BTreeSet<String> {
        let mut fields = BTreeSet::new();
        for readers in self.key_type_names().into_iter().filter_map(|name| self.readers(name)) {
            let paths = readers.all.iter().flat_map(|reader| &reader.shape).flat_map(Shape::paths);
            fields.extend(paths.map(|path| format!("{}.{path}", readers.name)));
        }
        fields
    }

    /// The shape of a form that the engine reads without a lineage. The inner `None` stands for a
    /// format that only the module knows.
    #[doc(hidden)]
    pub fn key_shape(&self, form: &KeyForm) -> Option<Option<Shape>> {
        let mut all = self.readers(&form.name)?.all.into_iter();
        all.find(|it| it.encoding == form.encoding && it.hashes.contains(&form.hash)).map(|reader| reader.shape)
    }

    /// Whether the engine has the type of a form, and reads that form only after an upgrade has
    /// prepared or converted its keys.
    pub fn needs_preparation_for(&self, form: &KeyForm) -> bool {
        self.readers(&form.name).is_some() && self.key_shape(form).is_none()
    }

    pub(super) fn key_type_names(&self) -> BTreeSet<&str> {
        let notes = self.parts.iter().flat_map(Part::notes);
        notes.filter_map(|words| if let ["keytype", name, ..] = words[..] { Some(name) } else { None }).collect()
    }

    pub(super) fn readers(&self, name: &str) -> Option<Readers> {
        let (part, forms) = self.key_type(name)?;
        let mut readers = Readers { name: name.to_owned(), is_stored_name: true, has_ledger: false, all: Vec::new() };
        for line in forms {
            let KeyForm { encoding, hash, .. } = line.form;
            // After a rename, the hash of the present names is only read.
            let is_present = line.kind.as_ref().is_some_and(|kind| kind.hash() as u32 == hash);
            match readers.all.iter_mut().find(|reader| reader.encoding == encoding) {
                Some(reader) => reader.hashes.insert(usize::from(is_present), hash),
                None => {
                    let shape = line.kind.filter(|kind| !kind.is_custom()).map(Shape);
                    readers.all.push(Reader {
                        encoding,
                        hashes: vec![hash],
                        is_writable: line.how != "unchecked",
                        shape,
                    });
                }
            }
        }
        for words in part.notes() {
            if let ["keyshape", own, stored, encoding, shape @ ..] = &words[..]
                && *own == name
                && let Some(reader) = readers.all.iter_mut().find(|reader| encoding.parse() == Ok(reader.encoding))
            {
                reader.shape = Shape::parse(&shape.concat());
                readers.is_stored_name = *stored == name;
                readers.has_ledger = true;
            }
        }
        Some(readers)
    }
}
