//! Gathers and checks the items of a stream in the payload of RESTORE.

use outboard_sdk::{Args, Result};
use redis_rdb::read::{Item, TooLong};
use redis_rdb::{Producers, StreamId};

use super::Stream;
use super::entries::encode_fields;
use super::group::Consumer;
use super::id::Id;
use super::transfer::{ConsumerRow, Entries, GroupHeader, MessageRow, PendingRow, add_producers, check_producers};
use crate::keyspace::PartsMut;
use crate::transfer::{BAD_DATA, Budget, differ};

/// A stream that is not stored yet.
#[derive(Default)]
pub(crate) struct RestoredStream {
    entries: Entries,
    groups: Vec<(GroupHeader, Vec<ConsumerRow>, Vec<PendingRow>)>,
    /// The consumer of the next pending entries.
    consumer: Vec<u8>,
    producers: Option<Producers>,
    messages: Vec<MessageRow>,
}

fn id_of(id: StreamId) -> Id {
    let [ms, sequence] = id.halves();
    Id::new(ms, sequence)
}

impl RestoredStream {
    pub(crate) fn add(&mut self, item: Item, budget: &mut Budget) -> Result<()> {
        let entries = &mut self.entries;
        match (item, self.groups.last_mut()) {
            (Item::Entry(_, Err(TooLong)), _) => _ = budget.take(Err(TooLong))?,
            (Item::Entry(id, Ok(words)), _) => {
                let (id, count) = (id_of(id), words.len());
                if id <= std::mem::replace(&mut entries.last_id, id) || count == 0 {
                    return Err(BAD_DATA);
                }
                let fields = encode_fields(&mut Args::new("", words.into_iter()), count)?;
                entries.rows.push((id.key(), budget.take(Ok(fields))?));
            }
            (Item::Counters { length, last_id, max_deleted_id, added }, _) => {
                let (last_id, max_deleted_id) = (id_of(last_id), id_of(max_deleted_id));
                let is_ordered = entries.last_id.max(max_deleted_id) <= last_id;
                if !is_ordered || length != entries.rows.len() as u64 || added > i64::MAX as u64 {
                    return Err(BAD_DATA);
                }
                (entries.last_id, entries.max_deleted_id, entries.added) = (last_id, max_deleted_id, added);
            }
            (Item::Group { name, last_id, entries_read }, _) => {
                let header = GroupHeader { name: budget.take(name)?, last_id: id_of(last_id), entries_read };
                self.groups.push((header, Vec::new(), Vec::new()));
            }
            (Item::Consumer { name, seen_ms, active_ms }, Some((_, consumers, _))) => {
                self.consumer = budget.take(name)?;
                Consumer::check_name(&self.consumer)?;
                consumers.push((self.consumer.clone(), seen_ms, active_ms));
            }
            (Item::Released, _) => self.consumer.clear(),
            (Item::Pending { id, delivered_ms, deliveries }, Some((_, _, pending))) => {
                pending.push((id_of(id), budget.take(Ok(self.consumer.clone()))?, delivered_ms, deliveries));
            }
            (Item::Producers(producers), _) => self.producers = Some(producers),
            (Item::Message { producer, name, id }, _) => {
                self.messages.push((budget.take(producer)?, budget.take(name)?, id_of(id)))
            }
            _ => return Err(BAD_DATA),
        }
        Ok(())
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.producers.is_none_or(|producers| check_producers(producers, &self.messages).is_ok())
            && differ(self.groups.iter().map(|(header, ..)| &header.name[..]).collect())
            && self.groups.iter().all(|(_, consumers, _)| differ(consumers.iter().map(|row| &row.0[..]).collect()))
    }

    /// Writes the parts of the stream.
    pub(crate) fn build(self, parts: &mut PartsMut<'_, '_>) -> Stream {
        let mut stream = Stream::default();
        self.entries.add_to(&mut stream, parts);
        for (header, consumers, pending) in self.groups {
            header.add_consumers(&mut stream, parts, consumers);
            header.add_pending(&mut stream, parts, pending);
        }
        self.producers.into_iter().for_each(|producers| add_producers(parts, producers, &self.messages));
        stream
    }
}
