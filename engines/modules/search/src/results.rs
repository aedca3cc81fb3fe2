//! Answers FT.SEARCH.

use outboard_sdk::reply::Encoded;
use outboard_sdk::{Map, Result, Set, View};

use crate::content::{Content, Reader};
use crate::document::hash_fields;
use crate::index::Index;
use crate::number;
use crate::query::{Probe, Query};
use crate::reply::{Pairs, Results};
use crate::request::Request;
use crate::schema::{Attribute, Kind, Source};
use crate::search::{Candidate, Found, Order, Scorer, Search, SortKey, first_in_order};

/// A search with valid arguments.
pub(crate) struct Answer<'a> {
    view: View<'a>,
    index: &'a Index,
    request: &'a Request,
    query: &'a Query,
    order: Option<Order<'a>>,
    /// The distances that are returned, with their names.
    distances: Vec<(&'a [u8], &'a Probe)>,
    reader: Reader<'a>,
    /// The names of the single fields that are returned, and where they are found.
    names: Vec<&'a [u8]>,
    paths: Vec<&'a [u8]>,
}

impl<'a> Answer<'a> {
    pub(crate) fn new(view: View<'a>, index: &'a Index, query: &'a Query, request: &'a Request) -> Result<Answer<'a>> {
        let schema = &index.schema;
        let order = request.order(schema, query)?;
        let reader = Reader::new(view, schema, request.common.settings.dialect);
        let mut fields: Vec<(&[u8], &[u8])> = request.returned.iter().map(|it| (&it.name[..], &it.field[..])).collect();
        // RediSearch puts the field of SORTBY first, also before a whole document.
        if let Some(Order { key: SortKey::Attribute(position), .. }) = order {
            let sorted = &schema.attributes[position].name[..];
            fields.extend(fields.is_empty().then_some((sorted, sorted)));
            fields.sort_by_key(|(name, _)| *name != sorted);
        }
        let mut seen = Set::new();
        fields.retain(|(name, _)| seen.insert(*name));
        let mut distances = query.distances();
        if !request.returned.is_empty() {
            let all = std::mem::take(&mut distances);
            fields.retain(|(name, field)| {
                all.iter().find(|(known, _)| known == field).map(|(_, probe)| distances.push((name, probe))).is_none()
            });
        }
        let (names, paths) = fields.into_iter().filter_map(|(name, field)| Some((name, reader.path(field)?))).unzip();
        Ok(Answer { view, index, request, query, order, distances, reader, names, paths })
    }

    /// Returns the positions of the attributes whose indexed data it uses.
    pub(crate) fn attributes(&self) -> Set<usize> {
        let mut used = self.query.attributes();
        if let Some(Order { key: SortKey::Attribute(position), .. }) = self.order {
            used.insert(position);
        }
        used
    }

    pub(crate) fn run(&self) -> Result<Encoded> {
        let (&Answer { view, index, request, order, .. }, mut scores) = (self, Map::new());
        let wanted = if request.count == 0 { 0 } else { request.offset + request.count };
        if let Some(order) = order.filter(|_| request.is_without_count && !request.common.has_scores)
            && let Some(ids) = first_in_order(view, index, self.query, order, wanted)
        {
            return self.reply(&Found { total: ids.len() as u64, ids }, &scores);
        }
        let search = Search::new(view, index, self.query);
        let found = search.first(order, wanted)?;
        if let Some(mut scorer) = request.common.has_scores.then(|| Scorer::of(&search)).flatten() {
            let ids: Set<u64> = found.ids.iter().skip(request.offset).copied().collect();
            scores.extend(ids.into_iter().map(|id| (id, scorer.score(&search.candidate(id)))));
        }
        self.reply(&found, &scores)
    }

    fn reply(&self, found: &Found, scores: &Map<u64, f64>) -> Result<Encoded> {
        let request = self.request;
        let parts = [true, request.common.has_scores, request.has_sort_keys, !request.only_keys];
        let mut results = Results::new(&self.view, parts.into_iter().map(usize::from).sum());
        for id in found.ids.iter().skip(request.offset) {
            let document = Candidate::current(self.view, self.index, *id);
            results.add_part("id", &document.entry().key);
            if request.common.has_scores {
                results.add_part("score", scores.get(id).unwrap_or(&0.0));
            }
            if request.has_sort_keys {
                results.add_part("sortkey", &self.sort_key(&document)?);
            }
            if !request.only_keys {
                results.add_part("extra_attributes", &self.content(&document)?);
            }
        }
        Ok(results.finish(found.total))
    }

    /// The value that a document sorts by: `#` and a number, or `$` and a string.
    fn sort_key(&self, document: &Candidate<'_>) -> Result<Option<Vec<u8>>> {
        let of_number = |number| format!("#{}", number::rounded(number, 17)).into_bytes();
        let of_text = |text: Vec<u8>| [b"$", &text[..]].concat();
        let position = match self.order.map(|order| order.key) {
            Some(SortKey::Attribute(position)) => position,
            Some(SortKey::Distance(probe)) => return Ok(document.distance(probe).map(of_number)),
            None => return Ok(None),
        };
        let (schema, is_whole) = (&self.index.schema, self.request.returned.is_empty() && !self.request.only_keys);
        let Attribute { kind, name, path, is_sortable, .. } = &schema.attributes[position];
        Ok(match *kind == Kind::Numeric {
            // RediSearch takes it from the whole hash then, where it is a string.
            true if is_whole && schema.source == Source::Hash && name == path && !is_sortable => {
                hash_fields(&self.view, &document.entry().key, &[path])?.pop().flatten().map(of_text)
            }
            true => document.order(position).map(|value| of_number(number::nearest(&value))),
            false => document.order(position).map(of_text),
        })
    }

    fn content(&self, document: &Candidate<'_>) -> Result<Pairs<Vec<u8>, Content>> {
        let (key, mut content) = (&document.entry().key, Vec::new());
        for (name, probe) in &self.distances {
            content.extend(document.distance(probe).map(|it| (name.to_vec(), Content::Text(number::text(it).into()))));
        }
        let values = self.names.iter().zip(self.reader.fields(key, &self.paths)?);
        content.extend(values.filter_map(|(name, value)| Some((name.to_vec(), value?))));
        if self.request.returned.is_empty() {
            let mut whole = self.reader.whole(key)?;
            whole.retain(|(name, _)| content.iter().all(|(earlier, _)| earlier != name));
            content.extend(whole.into_iter().map(|(name, text)| (name, Content::Text(text))));
        }
        Ok(Pairs(content))
    }
}
