//! Finds the `engine!` or `module!` in a Rust file, and adds to its list of modules.
//!
//! It has its own scanner, because proc-macro2 gives positions only with a feature that would
//! change the build of every macro.

use super::manifest::line_break;

/// A word, a literal or a punctuation character.
#[derive(Copy, Clone)]
struct Token<'a> {
    text: &'a str,
    /// Offset in bytes.
    start: usize,
    /// Number of brackets around the token. A bracket does not count itself.
    depth: usize,
}

impl Token<'_> {
    fn end(&self) -> usize {
        self.start + self.text.len()
    }
}

/// A call of a macro at the top level of a file.
pub(super) struct Declaration<'a> {
    source: &'a str,
    file: Vec<Token<'a>>,
    body: Vec<Token<'a>>,
}

impl<'a> Declaration<'a> {
    /// Finds the calls of the macro with this name.
    pub(super) fn all(source: &'a str, name: &str) -> Vec<Declaration<'a>> {
        let file = tokens(source);
        let is_call = |at: &usize| file[*at].depth == 0 && file[*at].text == name && file[at + 1].text == "!";
        let body = |at: usize| file[at + 3..].iter().copied().take_while(|token| token.depth > 0).collect();
        let calls = (0..file.len().saturating_sub(3)).filter(is_call);
        calls.map(|at| Declaration { source, file: file.clone(), body: body(at) }).collect()
    }

    /// The crate that `extends` names.
    pub(super) fn base(&self) -> Option<&'a str> {
        self.crate_of(self.field("extends")?.get(2..)?)
    }

    /// Whether `modules` has the module of a crate.
    fn lists(&self, library: &str) -> bool {
        let list = self.field("modules").and_then(|field| field.get(3..)).unwrap_or_default();
        list.split(|token| token.text == ",").any(|path| self.crate_of(path) == Some(library))
    }

    /// Returns the file with the module of a crate in `modules`, or `None` if the call is malformed.
    pub(super) fn with_module(&self, library: &str) -> Option<String> {
        if self.lists(library) {
            return Some(self.source.to_owned());
        }
        let module = format!("{library}::MODULE");
        match self.field("modules") {
            None => self.insert_after(self.field("extends")?, &format!("modules: [{module}]")),
            Some([_, _, open, list @ .., close]) if open.text == "[" && close.text == "]" => {
                match list.split(|token| token.text == ",").rfind(|path| !path.is_empty()) {
                    Some(last) => self.insert_after(last, &module),
                    None => Some([&self.source[..open.end()], &module, &self.source[open.end()..]].concat()),
                }
            }
            Some(_) => None,
        }
    }

    /// The tokens of a field, from its name to the end of its value.
    fn field(&self, name: &str) -> Option<&[Token<'a>]> {
        let mut fields = self.body.split(|token| token.depth == 1 && token.text == ",");
        fields.find(|field| field.first().is_some_and(|first| first.text == name))
    }

    /// The crate of a path, whose first part may come from a `use` of this file.
    fn crate_of(&self, path: &[Token<'a>]) -> Option<&'a str> {
        let first_word =
            |path: &[Token<'a>]| path.iter().map(|token| token.text).find(|text| text.starts_with(is_word));
        let name = first_word(path)?;
        let imported = self.file.split_inclusive(|token| token.text == ";").find_map(|item| {
            let tree = &item[item.iter().position(|token| token.depth == 0 && token.text == "use")? + 1..];
            let binds = |pair: &[Token<'_>]| pair[0].text == name && [";", ",", "}"].contains(&pair[1].text);
            first_word(tree).filter(|_| tree.windows(2).any(binds))
        });
        Some(imported.unwrap_or(name))
    }

    /// Adds an item to a list. It gets its own line if the item before it has one.
    fn insert_after(&self, item: &[Token<'_>], new: &str) -> Option<String> {
        let indent = self.source[..item.first()?.start].rsplit('\n').next()?;
        let (before, after) = self.source.split_at(item.last()?.end());
        let (line, rest) = after.split_at(after.find(['\r', '\n']).unwrap_or(after.len()));
        let comma = match (indent.trim(), line.split("//").next()?.trim()) {
            ("", ",") => "",
            ("", "") if tokens(rest).first()?.text != "," => ",",
            _ => return Some(format!("{before}, {new}{after}")),
        };
        Some(format!("{before}{comma}{line}{}{indent}{new},{rest}", line_break(self.source)))
    }
}

/// Whether a `pub use` of the file may export this name.
pub(super) fn may_export(source: &str, name: &str) -> bool {
    tokens(source).split(|token| token.text == ";").any(|item| {
        let start =
            item.windows(2).position(|pair| pair[0].depth == 0 && pair[0].text == "pub" && pair[1].text == "use");
        start.is_some_and(|start| item[start..].iter().any(|token| token.text == name || token.text == "*"))
    })
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Divides a file into tokens, without its comments.
fn tokens(source: &str) -> Vec<Token<'_>> {
    let (mut tokens, mut start, mut depth) = (Vec::new(), 0, 0_usize);
    while start < source.len() {
        let rest = &source[start..];
        let text = &rest[..token_bytes(rest).unwrap_or(rest.len())];
        depth = depth.saturating_sub(usize::from([")", "]", "}"].contains(&text)));
        if !text.trim().is_empty() && !text.starts_with("//") && !text.starts_with("/*") {
            tokens.push(Token { text, start, depth });
        }
        depth += usize::from(["(", "[", "{"].contains(&text));
        start += text.len();
    }
    tokens
}

/// The length of the first token or comment, or `None` if it reaches the end.
fn token_bytes(text: &str) -> Option<usize> {
    let (first, bytes) = (text.chars().next()?, text.as_bytes());
    if text.starts_with("//") {
        return text.find('\n');
    }
    if text.starts_with("/*") {
        let (mut at, mut open) = (2, 1);
        while open > 0 {
            (at, open) = match bytes.get(at..at + 2)? {
                b"/*" => (at + 2, open + 1),
                b"*/" => (at + 2, open - 1),
                _ => (at + 1, open),
            };
        }
        return Some(at);
    }
    // The apostrophe of a lifetime is not closed.
    if first == '"' || text.starts_with("'\\") || (first == '\'' && text.chars().nth(2) == Some('\'')) {
        let mut at = 1;
        while *bytes.get(at)? != bytes[0] {
            at += if bytes[at] == b'\\' { 2 } else { 1 };
        }
        return Some(at + 1);
    }
    let (word, rest) = text.split_at(text.find(|character| !is_word(character))?);
    if let ("r" | "br" | "cr", Some(raw)) = (word, rest.trim_start_matches('#').strip_prefix('"')) {
        let (_, after) = raw.split_once(&format!("\"{}", &rest[..rest.len() - raw.len() - 1]))?;
        return Some(text.len() - after.len());
    }
    Some(word.len().max(first.len_utf8()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(source: &str) -> Option<String> {
        Declaration::all(source, "engine").first()?.with_module("p")
    }

    #[test]
    fn a_module_is_listed_once_in_the_style_of_the_list() {
        for (before, after) in [
            ("extends: r::E", "extends: r::E, modules: [p::MODULE]"),
            ("\n\textends: r::E, // why\n", "\n\textends: r::E, // why\n\tmodules: [p::MODULE],\n"),
            ("\n extends: r::E\n , a: 1", "\n extends: r::E, modules: [p::MODULE]\n , a: 1"),
            ("modules : [ /* p::MODULE */ ]", "modules : [p::MODULE /* p::MODULE */ ]"),
            ("commands: [a, modules], modules: [pp::M,]", "commands: [a, modules], modules: [pp::M, p::MODULE,]"),
            ("modules: [\n  a::M // é]\n]", "modules: [\n  a::M, // é]\n  p::MODULE,\n]"),
            ("modules: [:: p :: MODULE]", "modules: [:: p :: MODULE]"),
        ] {
            for newline in ["\n", "\r\n"] {
                let file = |fields| format!("\u{feff}sdk::engine ! ({fields});\n").replace('\n', newline);
                assert_eq!(add(&file(before)), Some(file(after)));
                assert_eq!(add(&file(after)), Some(file(after)));
            }
        }
    }

    #[test]
    fn comments_literals_and_inner_modules_are_skipped_and_a_cut_file_causes_no_panic() {
        let source = r##"// engine! {}
            /* /* é */ engine! {} */ const A: &'static str = "\" engine! {"; const B: [char; 3] = ['"', '{', '\''];
            const C: &str = r#"" engine! { \"#; mod tests { engine! { modules: [] } }
            engine! { modules: [a::M] }"##;
        assert_eq!(add(source), Some(source.replace("a::M", "a::M, p::MODULE")));
        source.char_indices().for_each(|(end, _)| drop(add(&source[..end])));
    }

    #[test]
    fn an_imported_name_leads_to_its_crate() {
        let source = "use kv_commands as kv; use p::{MODULE as P, x}; engine! { extends: kv::ENGINE, modules: [P] }";
        assert_eq!(Declaration::all(source, "engine")[0].base(), Some("kv_commands"));
        assert_eq!(add(source).as_deref(), Some(source));
    }
}
