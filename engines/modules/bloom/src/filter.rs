//! The value of a key: a list of layers, which grows when its newest layer is full.

use outboard_sdk::{Error, Field, Result};
use redis_commands::key_types::{Parts, PartsMut};

use crate::bits::Bits;
use crate::hash::Hash;
use crate::layer::Layer;
use crate::limits::{CANNOT_GROW, FILTER_BYTES_MAX, LAYERS_MAX, TOO_LARGE};
use crate::sizing::{Rule, Size};

/// The flags of a filter, with the values that RedisBloom saves.
pub(crate) mod flag {
    pub(crate) const EXACT_SIZE: u32 = 1;
    pub(crate) const CAPACITY_IS_EXPONENT: u32 = 2;
    pub(crate) const HASH_64: u32 = 4;
    pub(crate) const NON_SCALING: u32 = 8;
    pub(crate) const ALL: u32 = EXACT_SIZE | CAPACITY_IS_EXPONENT | HASH_64 | NON_SCALING;
}

/// What a client chooses for a new filter.
pub(crate) struct Parameters {
    pub(crate) error_rate: f64,
    pub(crate) capacity: u32,
    pub(crate) expansion: u32,
    pub(crate) scales: bool,
}

/// Why a filter does not take a new item.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Full {
    NonScaling,
    /// The next layer would exceed a limit.
    CannotGrow,
}

impl From<Full> for Error {
    fn from(full: Full) -> Error {
        match full {
            Full::NonScaling => Error::constant("ERR non scaling filter is full"),
            Full::CannotGrow => CANNOT_GROW,
        }
    }
}

#[derive(Field, Clone)]
pub(crate) struct Filter {
    pub(crate) items: u64,
    pub(crate) flags: u32,
    /// The factor by which each layer holds more items than the one before.
    pub(crate) expansion: u32,
    /// The oldest comes first.
    pub(crate) layers: Vec<Layer>,
}

impl Filter {
    pub(crate) fn new(Parameters { error_rate, capacity, expansion, scales }: Parameters) -> Result<Filter> {
        let flags = flag::EXACT_SIZE | flag::HASH_64 | if scales { 0 } else { flag::NON_SCALING };
        // The first layer leaves half of the error rate to all later ones.
        let error_rate = if scales { error_rate / 2.0 } else { error_rate };
        if error_rate == 0.0 {
            return Err("ERR could not create filter".into());
        }
        let mut filter = Filter { items: 0, flags, expansion, layers: Vec::new() };
        let size = Size::new(Rule::Exact, capacity.into(), error_rate).ok_or(TOO_LARGE)?;
        filter.push_layer(size).ok_or(TOO_LARGE)?;
        Ok(filter)
    }

    /// Fails for a value that no command would write. All other methods rely on this.
    pub(crate) fn check(&self) -> Result<()> {
        let is_valid = (1..=LAYERS_MAX).contains(&self.layers.len())
            && self.layers.iter().all(Layer::is_valid)
            && self.bytes() <= FILTER_BYTES_MAX;
        if is_valid { Ok(()) } else { Err("ERR the key does not hold a valid filter; delete it".into()) }
    }

    pub(crate) fn has(&self, flag: u32) -> bool {
        self.flags & flag != 0
    }

    /// The size of all layers, including the bytes that are not stored.
    pub(crate) fn bytes(&self) -> u64 {
        self.layers.iter().map(|layer| layer.size.bytes).sum()
    }

    /// Whether the item was probably added. The newest layer is the largest, so it comes first.
    pub(crate) fn contains(&self, parts: &Parts<'_>, item: &[u8]) -> bool {
        let hash = self.hash(item);
        self.layers.iter().rev().any(|layer| layer.contains(parts, hash))
    }

    /// Adds an item, and returns whether it is new. Nothing changes otherwise.
    pub(crate) fn add(&mut self, parts: &mut PartsMut<'_>, item: &[u8]) -> std::result::Result<bool, Full> {
        let hash = self.hash(item);
        // A newest layer with room is tested while its bits are set, so no block is read twice.
        let has_room = !self.newest().is_full();
        if self.layers.iter().rev().skip(has_room.into()).any(|layer| layer.contains(parts, hash)) {
            return Ok(false);
        }
        if !has_room {
            if self.has(flag::NON_SCALING) {
                return Err(Full::NonScaling);
            }
            self.grow().ok_or(Full::CannotGrow)?;
        }
        let is_new = self.newest().add(parts, hash);
        self.items = self.items.saturating_add(is_new.into());
        Ok(is_new)
    }

    /// Appends an empty layer. Returns `None` if it is not valid or would exceed a limit.
    pub(crate) fn push_layer(&mut self, size: Size) -> Option<&mut Layer> {
        let total_bytes = self.bytes().checked_add(size.bytes)?;
        if !size.is_valid() || total_bytes > FILTER_BYTES_MAX || self.layers.len() >= LAYERS_MAX {
            return None;
        }
        let bits = Bits::new(self.layers.len() as u16, total_bytes);
        self.layers.push(Layer { size, items: 0, bits });
        self.layers.last_mut()
    }

    fn grow(&mut self) -> Option<&mut Layer> {
        let rule = if self.has(flag::CAPACITY_IS_EXPONENT) {
            Rule::Exponent
        } else if self.has(flag::EXACT_SIZE) {
            Rule::Exact
        } else {
            Rule::PowerOfTwo
        };
        let Size { capacity, error_rate, .. } = self.newest().size;
        self.push_layer(Size::new(rule, capacity.checked_mul(self.expansion.into())?, error_rate / 2.0)?)
    }

    fn newest(&mut self) -> &mut Layer {
        self.layers.last_mut().expect("a checked filter has a layer")
    }

    fn hash(&self, item: &[u8]) -> Hash {
        if self.has(flag::HASH_64) { Hash::of_64_bits(item) } else { Hash::of_32_bits(item) }
    }
}
