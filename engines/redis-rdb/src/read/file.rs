//! Reads a file: a name with a version, a sequence of items, and a checksum. Each item begins with
//! a code, which is the type of a key or one of the others in `code.rs`.

use std::io::{self, Read};

use super::input::{Fixed, Input, skip};
use super::value::Type;
use super::{Visitor, Word, foreign, module};
use crate::module::TypeId;
use crate::{Dialect, NewSpool, Version, code, damaged};

const HEADER_BYTES: usize = 9;
/// The first version with a checksum.
const CHECKSUM_VERSION: u16 = 5;
/// Length of the random mark that `redis-cli --rdb -` leaves after a file, in bytes.
const MARK_BYTES: usize = 40;

/// Returns whether a file that begins with these bytes is an RDB file.
pub fn is_file(head: &[u8]) -> bool {
    // A line of text may begin with the same letters and digits.
    parse_header(head).is_some() && head.get(HEADER_BYTES).is_none_or(|code| *code >= code::VALKEY_SLOT_IMPORT)
}

fn parse_header(head: &[u8]) -> Option<Version> {
    let header = std::str::from_utf8(head.get(..HEADER_BYTES)?).ok()?;
    let redis = header.strip_prefix("REDIS").map(|number| (Dialect::Redis, number));
    let (dialect, number) = redis.or(header.strip_prefix("VALKEY").map(|number| (Dialect::Valkey, number)))?;
    Some(Version { dialect, number: number.parse().ok()? })
}

/// What a file holds.
#[derive(Debug)]
pub enum Record {
    /// A key. [`File::value`] must be called next.
    Key {
        /// The number of its database.
        database: u64,
        /// Its name.
        key: Word,
        /// The last millisecond in which it exists, since 1970.
        expires_ms: Option<u64>,
        /// The type of its value.
        value: Type,
    },
    /// A key whose value was skipped, and the name of its type, such as `array`.
    Foreign(Word, String),
    /// The source of a function library.
    Library(Word),
    /// The type and the fields of what a module has saved apart from keys.
    ModuleData(TypeId, Word),
    /// What modules have attached to the next key was skipped.
    KeyMetadata,
    /// The checksum was right. This many bytes followed it, apart from blanks and a mark.
    End(u64),
}

/// A file that is being read.
pub struct File<'a> {
    input: Input<'a>,
    version: Version,
    database: u64,
    /// The expiry of the next key.
    expires_ms: Option<u64>,
}

impl<'a> File<'a> {
    /// Reads the header.
    pub fn open(source: &'a mut dyn Read) -> io::Result<File<'a>> {
        let mut input = Input::of_file(source);
        let version = input.array::<HEADER_BYTES>().ok().and_then(|header| parse_header(&header));
        let version = version.ok_or_else(|| damaged("it does not begin like an RDB file"))?;
        Ok(File { input, version, database: 0, expires_ms: None })
    }

    /// Reads the next record. There is none after [`Record::End`].
    pub fn record(&mut self) -> io::Result<Record> {
        self.read_record().map_err(|error| self.explain(error))
    }

    /// Reads the value of the key that [`File::record`] has returned.
    pub fn value(&mut self, value: Type, spool: NewSpool, visit: Visitor) -> io::Result<()> {
        value.read(&mut self.input, spool, visit).map_err(|error| self.explain(error))
    }

    fn read_record(&mut self) -> io::Result<Record> {
        let (input, is_redis) = (&mut self.input, self.version.dialect == Dialect::Redis);
        loop {
            match input.byte()? {
                code::END => return self.read_end().map(Record::End),
                code::DATABASE => self.database = input.length()?,
                code::EXPIRY_SECONDS => self.expires_ms = Some(1000 * u64::from(u32::from_le_bytes(input.array()?))),
                code::EXPIRY_MS => self.expires_ms = Some(u64::try_from(input.signed(8)?).unwrap_or(0)),
                code::TABLE_SIZES => input.skip_lengths(2)?,
                code::METADATA => input.skip_string().and_then(|()| input.skip_string())?,
                code::FREQUENCY => skip(input, 1)?,
                code::IDLE_TIME => input.skip_lengths(1)?,
                code::SLOT_INFO => input.skip_lengths(3)?,
                code::REDIS_KEY_METADATA if is_redis => {
                    return module::skip_key_metadata(input).map(|()| Record::KeyMetadata);
                }
                code::VALKEY_SLOT_IMPORT => {
                    input.skip_string()?;
                    (0..input.length()?).try_for_each(|_| input.skip_lengths(2))?;
                }
                code::LIBRARY => return input.word().map(Record::Library),
                code::MODULE_DATA => {
                    return module::read_data(input).map(|(id, fields)| Record::ModuleData(id, fields));
                }
                code::REDIS_ARRAY if is_redis => {
                    self.expires_ms = None;
                    let key = input.word()?;
                    return foreign::skip_array(input).map(|()| Record::Foreign(key, "array".to_owned()));
                }
                code => {
                    let value = Type::of(code, self.version.dialect).ok_or_else(|| unknown(code, self.version))?;
                    let (key, expires_ms) = (input.word()?, self.expires_ms.take());
                    return Ok(Record::Key { database: self.database, key, expires_ms, value });
                }
            }
        }
    }

    fn read_end(&mut self) -> io::Result<u64> {
        if self.version.number >= CHECKSUM_VERSION {
            let computed = self.input.checksum();
            // A server with `rdbchecksum no` writes 0.
            if ![0, computed].contains(&u64::from_le_bytes(self.input.array()?)) {
                return Err(damaged("its checksum is wrong"));
            }
        }
        let mut rest = Vec::new();
        self.input.by_ref().take(MARK_BYTES as u64 + 1).read_to_end(&mut rest)?;
        let is_mark = rest.len() == MARK_BYTES && rest.iter().all(u8::is_ascii_hexdigit);
        if is_mark || rest.trim_ascii().is_empty() {
            return Ok(0);
        }
        Ok(rest.len() as u64 + io::copy(&mut self.input, &mut io::sink())?)
    }

    /// Says where the file is damaged.
    fn explain(&self, error: io::Error) -> io::Error {
        let offset = self.input.offset();
        if error.kind() == io::ErrorKind::Unsupported || error.raw_os_error().is_some() {
            error
        } else if self.input.is_at_end() {
            damaged(format!("the RDB file is cut short or damaged: it ends after {offset} bytes"))
        } else if error.kind() == io::ErrorKind::UnexpectedEof {
            damaged(format!("the RDB file is damaged before byte {offset}: a value is shorter than its content"))
        } else {
            damaged(format!("the RDB file is damaged before byte {offset}: {error}"))
        }
    }
}

/// An unknown code is damage, unless a version that this crate does not know may use it.
fn unknown(code: u8, version: Version) -> io::Error {
    if version.is_known() && code != code::OPAQUE_MODULE_VALUE {
        return damaged(format!("there is no type {code}"));
    }
    let what = format!(
        "the RDB file has version {} and holds the type {code}, which import cannot read; load it into its server, \
         and use import --from",
        version.number
    );
    io::Error::new(io::ErrorKind::Unsupported, what)
}
