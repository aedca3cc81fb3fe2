//! The encodings in which Redis packs a small collection, or a part of a large one, into a string.

use std::io;

use super::Word;
use super::input::{Content, Fixed, Input, read_word, skip};
use crate::{damaged, parse};

/// The byte after the last item.
const END: u8 = 0xff;
/// The byte before a length of four bytes, in ziplists and zipmaps.
const LONG: u8 = 0xfe;

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Packing {
    /// Hashes before Redis 2.6.
    Zipmap,
    /// Lists, hashes and sorted sets before Redis 7.
    Ziplist,
    Listpack,
    /// Sets of numbers.
    Intset,
}

/// The items of a packed string, which are read one by one.
pub(super) struct Packed<'a> {
    content: Content<'a>,
    packing: Packing,
    /// The number of items that the header announces, unless it is too large for the header.
    announced: Option<u64>,
    read: u64,
    /// The size of a number in an intset, in bytes.
    width: usize,
}

impl<'a> Packed<'a> {
    pub(super) fn open(input: &'a mut Input, packing: Packing) -> io::Result<Packed<'a>> {
        let mut content = input.string()?;
        let (size, mut width) = (content.left(), 0);
        let announced = match packing {
            Packing::Zipmap => Some(content.byte()?).filter(|pairs| *pairs < LONG).map(|pairs| 2 * u64::from(pairs)),
            Packing::Ziplist | Packing::Listpack => {
                if u64::from(u32::from_le_bytes(content.array()?)) != size {
                    return Err(damaged("a packed value has a wrong size"));
                }
                if packing == Packing::Ziplist {
                    // The offset of the last item.
                    content.array::<4>()?;
                }
                Some(u16::from_le_bytes(content.array()?)).filter(|count| *count < u16::MAX).map(u64::from)
            }
            Packing::Intset => {
                width = u32::from_le_bytes(content.array()?) as usize;
                if ![2, 4, 8].contains(&width) {
                    return Err(invalid_item());
                }
                Some(u32::from_le_bytes(content.array()?).into())
            }
        };
        Ok(Packed { content, packing, announced, read: 0, width })
    }

    /// Returns the next item, or `None` after the last one.
    pub(super) fn next(&mut self) -> io::Result<Option<Word>> {
        let item = match self.packing {
            Packing::Intset if self.content.left() == 0 => None,
            Packing::Intset => Some(Ok(word(self.content.signed(self.width)?))),
            Packing::Zipmap => self.first_byte()?.map(|first| self.zipmap_item(first)).transpose()?,
            Packing::Ziplist => self.first_byte()?.map(|first| self.ziplist_item(first)).transpose()?,
            Packing::Listpack => self.first_byte()?.map(|first| self.listpack_item(first)).transpose()?,
        };
        self.read += u64::from(item.is_some());
        Ok(item)
    }

    /// Returns an item that must be there.
    pub(super) fn item(&mut self) -> io::Result<Word> {
        self.next()?.ok_or_else(|| damaged("a packed value lacks an item"))
    }

    pub(super) fn number(&mut self) -> io::Result<i64> {
        to_number(self.item()?)
    }

    /// Checks that the string ends after its last item, and had as many as it announces.
    pub(super) fn finish(self) -> io::Result<()> {
        if self.announced.is_some_and(|announced| announced != self.read) {
            return Err(damaged("a packed value has a wrong number of items"));
        }
        self.content.finish()
    }

    fn first_byte(&mut self) -> io::Result<Option<u8>> {
        self.content.byte().map(|first| (first != END).then_some(first))
    }

    fn zipmap_item(&mut self, first: u8) -> io::Result<Word> {
        let content = &mut self.content;
        let length = if first == LONG { u32::from_le_bytes(content.array()?) } else { first.into() };
        // Unused bytes may follow a value.
        let unused = if self.read % 2 == 1 { content.byte()? } else { 0 };
        let item = read_word(content, length.into())?;
        skip(content, unused.into()).map(|()| item)
    }

    /// `first` begins the length of the item before.
    fn ziplist_item(&mut self, first: u8) -> io::Result<Word> {
        let content = &mut self.content;
        if first == LONG {
            content.array::<4>()?;
        }
        let length = match content.byte()? {
            code @ ..0x40 => code.into(),
            code @ 0x40..0x80 => u16::from_be_bytes([code & 0x3f, content.byte()?]).into(),
            0x80..0xc0 => u32::from_be_bytes(content.array()?).into(),
            code @ 0xf1..=0xfd => return Ok(Ok(word(code - 0xf1))),
            code => {
                let widths = [(0xfe, 1), (0xc0, 2), (0xf0, 3), (0xd0, 4), (0xe0, 8)];
                let (_, width) = widths.into_iter().find(|(known, _)| *known == code).ok_or_else(invalid_item)?;
                return Ok(Ok(word(content.signed(width)?)));
            }
        };
        read_word(content, length)
    }

    fn listpack_item(&mut self, first: u8) -> io::Result<Word> {
        let content = &mut self.content;
        let before = content.left() + 1;
        let item = match first {
            ..0x80 => Ok(word(first)),
            0x80..0xc0 => read_word(content, (first & 0x3f).into())?,
            // A signed number of 13 bits.
            0xc0..0xe0 => Ok(word(i16::from_be_bytes([first, content.byte()?]) << 3 >> 3)),
            0xe0..0xf0 => {
                let length = u16::from_be_bytes([first & 0x0f, content.byte()?]);
                read_word(content, length.into())?
            }
            0xf0 => {
                let length = u32::from_le_bytes(content.array()?);
                read_word(content, length.into())?
            }
            0xf1..=0xf4 => Ok(word(content.signed([2, 3, 4, 8][usize::from(first - 0xf1)])?)),
            0xf5.. => return Err(invalid_item()),
        };
        // The size of the item follows it, with seven bits in each byte.
        let (size, mut stated) = (before - content.left(), 0);
        for _ in 0..5 {
            stated = stated << 7 | u64::from(content.byte()? & 0x7f);
            if stated == size {
                return Ok(item);
            }
        }
        Err(invalid_item())
    }
}

pub(super) fn to_number(item: Word) -> io::Result<i64> {
    item.ok().and_then(|digits| parse(&digits)).ok_or_else(invalid_item)
}

fn word(number: impl Into<i64>) -> Vec<u8> {
    number.into().to_string().into_bytes()
}

fn invalid_item() -> io::Error {
    damaged("a packed value has an invalid item")
}
