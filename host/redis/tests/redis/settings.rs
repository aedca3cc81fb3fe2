//! CONFIG with an engine whose modules have settings.

use crate::by_hand::{reply, server};
use crate::harness::{Server, array};
use outboard_redis::{Backend, Options};
use outboard_wire::client::Response;
use outboard_wire::context::Context;
use outboard_wire::hooks::Hook;
use outboard_wire::manifest::CommandSpec;

const READ: &str = "HOUSEKEEPING.SETTINGS_RO";
const VALUES: &str = "*3\r\n*2\r\n$7\r\nbf-rate\r\n$3\r\n0.1\r\n*2\r\n$8\r\nts-rules\r\n$0\r\n\r\n\
                      *2\r\n$23\r\nhash-max-listpack-value\r\n$1\r\n7\r\n";

/// Starts a listener. One of the settings has the name of a setting of the node.
fn with_settings() -> Server {
    let server = server(Options::default());
    let mut manifest = (*server.fake.manifest().expect("an engine")).clone();
    let named = |name: &str, like: Hook| CommandSpec { name: name.to_owned(), ..like.spec() };
    let setting = |name| named(&format!("HOUSEKEEPING.SETTING|{name}"), Hook::GetSettings);
    manifest.commands.extend(["BF-RATE", "TS-RULES", "TIMEOUT"].map(setting));
    manifest.commands.extend([named(READ, Hook::GetSettings), named("HOUSEKEEPING.SETTINGS", Hook::SetSettings)]);
    manifest.commands.extend([Hook::GetSettings, Hook::SetSettings].map(Hook::spec));
    server.fake.set_manifest(manifest);
    server
}

fn pairs(words: &[&str]) -> String {
    String::from_utf8(array(&Vec::from_iter(words.iter().map(|word| word.as_bytes())))).expect("it is text")
}

#[test]
fn config_get_asks_the_engine_only_for_its_settings() {
    let server = with_settings();
    let mut client = server.client();
    assert_eq!(client.ask("CONFIG GET timeout bf-other"), pairs(&["timeout", "0"]));
    assert!(!client.ask("COMMAND").to_lowercase().contains("housekeeping"));
    assert_eq!(server.request_count(), 0);
    let hashes = ["hash-max-listpack-entries", "512", "hash-max-listpack-value", "7"];
    for (patterns, expected) in [
        ("BF-rate", &["BF-rate", "0.1"][..]),
        ("*-rate ts-* timeout", &["timeout", "0", "bf-rate", "0.1", "ts-rules", ""]),
        ("hash-max-listpack-*", &hashes),
    ] {
        client.send(format!("CONFIG GET {patterns}\r\n"));
        server.answer_command(Context::default(), READ, reply(VALUES));
        assert_eq!(client.text(), pairs(expected));
    }
}

#[test]
fn config_set_is_one_write_and_changes_nothing_if_the_engine_refuses_it() {
    const SET: &str = "CONFIG SET timeout 90 BF-RATE 0.5 hash-max-ziplist-value 1kb\r\n";
    const WRITE: &str = "HOUSEKEEPING.SETTINGS bf-rate 0.5 hash-max-listpack-value 1024";
    const REFUSAL: &str = "ERR CONFIG SET failed (possibly related to argument 'bf-rate') - too high";
    let server = with_settings();
    let mut client = server.client();
    assert!(client.ask("CONFIG SET bf-rate 0.5 timeout never").starts_with("-ERR CONFIG SET failed"));
    assert!(client.ask("CONFIG SET bf-rate 0.5 requirepass secret").starts_with("-ERR Unknown option"));
    assert_eq!(server.request_count(), 0);

    client.send(SET);
    server.answer_command(Context::default(), WRITE, Response::Rejected(REFUSAL.to_owned()));
    assert_eq!(client.text(), format!("-{REFUSAL}\r\n"));
    assert_eq!(client.ask("CONFIG GET timeout"), pairs(&["timeout", "0"]));

    client.send(SET);
    server.answer_command(Context::default(), WRITE, reply("+OK\r\n"));
    assert_eq!(client.text(), "+OK\r\n");
    assert_eq!(client.ask("CONFIG GET timeout"), pairs(&["timeout", "90"]));
}
