//! The XML of S3's answers, as a small tree without namespaces.

use crate::error::{Error, ErrorKind};
use std::str::FromStr;

/// The levels below the root that hold anything of interest.
const DEPTH: usize = 3;

/// An element with its text and its child elements.
#[derive(Default)]
pub(crate) struct Element {
    pub(crate) name: String,
    text: String,
    children: Vec<Element>,
}

impl Element {
    /// Returns the root, or `None` unless the bytes are a whole document.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Element> {
        // A store sends blanks while it completes an upload.
        let document = roxmltree::Document::parse(std::str::from_utf8(bytes).ok()?.trim_start()).ok()?;
        Some(Element::copy(document.root_element(), DEPTH))
    }

    fn copy(node: roxmltree::Node, depth: usize) -> Element {
        let children = node.children().filter(|child| depth > 0 && child.is_element());
        Element {
            name: node.tag_name().name().to_owned(),
            text: node.text().unwrap_or("").to_owned(),
            children: children.map(|child| Element::copy(child, depth - 1)).collect(),
        }
    }

    /// The children with this name.
    pub(crate) fn all(&self, name: &'static str) -> impl Iterator<Item = &Element> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// The text of a child, unless it is missing or empty.
    pub(crate) fn text(&self, name: &'static str) -> Option<&str> {
        self.all(name).next().map(|child| child.text.as_str()).filter(|text| !text.is_empty())
    }

    /// The value of a child that must exist.
    pub(crate) fn value<T: FromStr>(&self, name: &'static str) -> Result<T, Error> {
        self.text(name).and_then(|text| text.parse().ok()).ok_or_else(|| lacks(name))
    }

    /// The time in a child, in milliseconds since 1970.
    pub(crate) fn time_ms(&self, name: &'static str) -> Option<u64> {
        self.text(name)?.parse::<jiff::Timestamp>().ok()?.as_millisecond().try_into().ok()
    }
}

/// The error for an answer without a required element or header.
pub(crate) fn lacks(name: &str) -> Error {
    Error::new(ErrorKind::Protocol, format!("the store's answer has no valid {name}"))
}

/// Escapes the text of an element.
pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
