//! Random elements, for HRANDFIELD, SRANDMEMBER, ZRANDMEMBER and SPOP.

use std::collections::BTreeSet;

use outboard_sdk::{Args, Error, Random, Result, View};

use super::POSITIONS;
use crate::numbers::integer;
use crate::output::Output;

/// Maximum number of random elements in a reply.
const ELEMENTS_MAX: u64 = 1 << 20;

/// The arguments `[count [WITHVALUES]]`.
pub(crate) struct Sample {
    /// Negative if elements may repeat. Without it, the reply is one element and not an array.
    count: Option<i64>,
    pub(crate) with_values: bool,
}

impl Sample {
    /// Parses the arguments. `keyword` is the option that asks for values, if there is one.
    pub(crate) fn parse(mut args: Args, keyword: Option<&[u8]>) -> Result<Sample> {
        if keyword.is_none() && args.len() > 1 {
            return Err(Error::SYNTAX);
        }
        let Ok(count) = args.take() else { return Ok(Sample { count: None, with_values: false }) };
        let count = integer(&count)?;
        if count == i64::MIN {
            return Err(Error::constant(
                "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
            ));
        }
        let option = args.keyword();
        if !args.is_empty() || (option.is_some() && option.as_deref() != keyword) {
            return Err(Error::SYNTAX);
        }
        if option.is_some() && count.abs() > i64::MAX / 2 {
            return Err(Error::constant("ERR value is out of range"));
        }
        Ok(Sample { count: Some(count), with_values: option.is_some() })
    }

    /// Returns the part of the reply before its elements, if the collection has `len`.
    pub(crate) fn begin_reply(&self, view: View<'_>, len: u64) -> Result<Output> {
        let (mut out, size) = (Output::new(&view), self.size(len)?);
        match self.count {
            Some(_) if self.with_values => out.pairs(size),
            Some(_) => out.array(size),
            None if size == 0 => out.nil(),
            None => &mut out,
        };
        Ok(out)
    }

    pub(crate) fn may_repeat(&self) -> bool {
        self.count.is_some_and(|count| count < 0)
    }

    /// How many elements the reply has if the collection has `len`.
    pub(crate) fn size(&self, len: u64) -> Result<usize> {
        let count = self.count.map_or(1, i64::unsigned_abs);
        let size = if self.may_repeat() && len > 0 { count } else { count.min(len) };
        if size > ELEMENTS_MAX {
            return Err(Error::constant("ERR count is too large for one reply; ask for fewer elements"));
        }
        Ok(size as usize)
    }

    /// Chooses among `len` elements, and returns their ranks. They ascend unless they may repeat.
    pub(crate) fn ranks(&self, random: &mut Random, len: u64) -> Result<Vec<u64>> {
        let size = self.size(len)? as u64;
        if self.may_repeat() {
            return Ok((0..size).map(|_| random.below(len)).collect());
        }
        Ok(distinct_ranks(random, size, len))
    }

    /// Chooses a position in a dictionary.
    pub(crate) fn position(random: &mut Random) -> u64 {
        random.below(POSITIONS)
    }
}

/// Chooses `count` different ranks below `len`, with Floyd's algorithm. They ascend.
pub(crate) fn distinct_ranks(random: &mut Random, count: u64, len: u64) -> Vec<u64> {
    if count >= len {
        return (0..len).collect();
    }
    let mut ranks = BTreeSet::new();
    for highest in len - count..len {
        if !ranks.insert(random.below(highest + 1)) {
            ranks.insert(highest);
        }
    }
    ranks.into_iter().collect()
}

/// Loads the elements with these ranks, in one pass that keeps no others in memory.
pub(crate) fn pick<E, T: Clone>(elements: impl Iterator<Item = E>, ranks: &[u64], load: impl Fn(E) -> T) -> Vec<T> {
    let mut places: Vec<usize> = (0..ranks.len()).collect();
    places.sort_unstable_by_key(|place| ranks[*place]);
    let (mut picked, mut elements) = (vec![None; ranks.len()], (0..).zip(elements));
    for places in places.chunk_by(|one, other| ranks[*one] == ranks[*other]) {
        let element = elements.find(|(rank, _)| *rank == ranks[places[0]]).map(|(_, element)| load(element));
        places[1..].iter().for_each(|place| picked[*place].clone_from(&element));
        picked[places[0]] = element;
    }
    picked.into_iter().map(|element| element.expect("a rank is below the number of elements")).collect()
}
