//! The limits of documents and paths, and the errors for exceeding them. They keep a command on
//! a document of 16 MiB within the memory, stack and fuel that a cluster has by default. A larger
//! document may need higher limits. `host/docs/using/json.md` lists them.

use outboard_sdk::Error;

/// Maximum size of a document's compact text, in bytes.
pub(crate) const DOCUMENT_BYTES_MAX: usize = 256 << 20;
pub(crate) const TOO_LARGE: Error =
    Error::constant("ERR the document would be larger than 256 MiB; divide it among several keys");

/// Maximum number of arrays and objects that are nested in each other.
pub(crate) const LEVELS_MAX: usize = 128;
pub(crate) const TOO_DEEP: Error =
    Error::constant("ERR recursion limit exceeded: a document can have at most 128 levels");

/// Maximum size of a reply about one document, in bytes.
pub(crate) const REPLY_BYTES_MAX: usize = 512 << 20;
pub(crate) const REPLY_TOO_LARGE: Error =
    Error::constant("ERR the reply would be larger than 512 MiB; use a path that matches less");

/// Maximum number of arrays that are nested in a reply. A node accepts no more.
pub(crate) const REPLY_LEVELS_MAX: usize = 32;
pub(crate) const REPLY_TOO_DEEP: Error =
    Error::constant("ERR the reply would have more than 32 levels; use JSON.GET, which returns text");

/// Maximum length of a path, in bytes.
pub(crate) const PATH_BYTES_MAX: usize = 64 << 10;
pub(crate) const PATH_TOO_LONG: Error = Error::constant("ERR the path is longer than 64 KiB");

/// Maximum number of filters, and of parentheses in a filter, that are nested in each other.
pub(crate) const FILTER_LEVELS_MAX: usize = 16;

/// Maximum number of values and operators in a filter.
pub(crate) const FILTER_TOKENS_MAX: usize = 4096;

/// Maximum size of a compiled regular expression, in bytes.
pub(crate) const REGEX_BYTES_MAX: usize = 64 << 10;

/// Maximum size of the arrays and objects that a filter holds as trees at one time, in bytes of
/// their text. A tree can be 50 times as large.
pub(crate) const COMPARED_BYTES_MAX: usize = 1 << 20;
pub(crate) const COMPARED_TOO_LARGE: Error = Error::constant(
    "ERR a filter can compare or measure at most 1 MiB of arrays and objects at a time; test their members instead",
);

/// Maximum number of values that a path matches, after any of its segments.
pub(crate) const MATCHES_MAX: usize = 1 << 21;
pub(crate) const TOO_MANY_MATCHES: Error =
    Error::constant("ERR the path matches more than 2097152 values; use a slice, a filter or fewer '..'");

/// Returns how many bytes a path may visit in a document: enough for a dozen passes over it, or
/// for five if its values are tiny.
pub(crate) fn visited_bytes_max(document_bytes: usize) -> usize {
    (16 << 20) + 12 * document_bytes
}
pub(crate) const TOO_MUCH_WORK: Error =
    Error::constant("ERR the path visits the document too many times; use fewer '..' or simpler filters");
