//! The commands that change search indexes. They have no keys, so a copy of keys cannot replace
//! them, and RediSearch sends them to its replicas under other names.

use bytes::Bytes;

/// Each name in the stream, the name that clients use, and the number of words that are kept. The
/// documents of a dropped index go with commands of their own.
const REPLICATED: [(&str, &str, usize); 6] = [
    ("FT._CREATEIFNX", "FT.CREATE", usize::MAX),
    ("FT._ALTERIFNX", "FT.ALTER", usize::MAX),
    ("FT._ALIASADDIFNX", "FT.ALIASADD", usize::MAX),
    ("FT._ALIASDELIFX", "FT.ALIASDEL", usize::MAX),
    ("FT._DROPINDEXIFX", "FT.DROPINDEX", 2),
    ("FT._DROPIFX", "FT.DROPINDEX", 2),
];

/// The name under which clients know a command whose name is in uppercase.
pub(super) fn public_name(name: &str) -> &str {
    let name = name.strip_prefix('_').filter(|name| name.starts_with("FT.")).unwrap_or(name);
    REPLICATED.iter().find(|(sent, ..)| *sent == name).map_or(name, |(_, public, _)| public)
}

/// Gives a command the form in which a client would send it.
pub(super) fn translate(name: &mut String, words: &mut Vec<Bytes>) {
    if public_name(name) != name {
        let kept = REPLICATED.iter().find(|(sent, ..)| name.ends_with(sent)).map_or(usize::MAX, |(.., kept)| *kept);
        *name = public_name(name).to_owned();
        words[0] = name.clone().into();
        words.truncate(kept);
    }
}

/// Whether a command changes indexes. Suggestions are keys.
pub(super) fn is_change(name: &str) -> bool {
    name.starts_with("FT.") && !name.starts_with("FT.SUG")
}
