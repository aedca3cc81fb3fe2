//! Compares random commands with a model: a tree of `serde_json`, in which `serde_json_path`
//! evaluates the whole path.
//!
//! The model sorts members by name. The engine is given other names, which sort the other way
//! round, so equal texts show that it keeps their order.

use std::cmp::Reverse;

use outboard_json::ENGINE;
use outboard_sdk::Random;
use outboard_sdk::reply::encode;
use outboard_sdk::testing::TestEngine;
use serde_json::{Value, json};
use serde_json_path::JsonPath;

use crate::generate::{self, index, pick};

#[test]
fn random_commands_do_what_they_do_to_a_tree() {
    let mut changes = 0;
    for seed in 0..200 {
        let random = &mut Random::new(seed);
        let document = json!({ "A": generate::value(random, 3), "B": [generate::value(random, 3), [1, "x", true]] });
        let mut run = Run { engine: TestEngine::new(&ENGINE), document, seed };
        run.upload();
        for _ in 0..10 {
            let before = run.document.clone();
            if !run.step(random) {
                break;
            }
            changes += usize::from(before != run.document);
        }
    }
    assert!(changes > 250, "only {changes} commands changed their document");
}

struct Run {
    engine: TestEngine,
    document: Value,
    seed: u64,
}

/// Exchanges A with Z, B with Y and so on.
fn mirrored(text: &[u8]) -> Vec<u8> {
    text.iter().map(|&byte| if byte.is_ascii_uppercase() { b'A' + (b'Z' - byte) } else { byte }).collect()
}

impl Run {
    fn call(&mut self, name: &str, arguments: &[&str]) -> Result<Vec<u8>, String> {
        let mut command = vec![format!("JSON.{name}").into_bytes(), b"doc".to_vec()];
        command.extend(arguments.iter().map(|argument| mirrored(argument.as_bytes())));
        self.engine.call(&command).map(|reply| if reply.starts_with(b"+") { reply } else { mirrored(&reply) })
    }

    fn expect(&mut self, name: &str, arguments: &[&str], expected: Option<Vec<u8>>) {
        let shown = |reply: Option<Vec<u8>>| reply.map(|reply| String::from_utf8_lossy(&reply).into_owned());
        let reply = self.call(name, arguments).ok();
        assert_eq!(shown(reply), shown(expected), "seed {}: {name} {arguments:?} of {}", self.seed, self.document);
    }

    fn upload(&mut self) {
        self.expect("SET", &["$", &self.document.to_string()], Some(encode(&())));
    }

    /// Runs a command, and compares its reply and its result. Returns whether the key still exists.
    fn step(&mut self, random: &mut Random) -> bool {
        let path = generate::path(random);
        let located = JsonPath::parse(&path).expect("paths are valid").query_located(&self.document);
        let pointers: Vec<String> = located.locations().map(|location| location.to_json_pointer()).collect();
        let values: Vec<Value> = located.nodes().cloned().collect();
        self.expect("GET", &[&path], Some(encode(&json!(values).to_string())));
        let lengths: Vec<_> = values.iter().map(|value| value.as_array().map(Vec::len)).collect();
        self.expect("ARRLEN", &[&path], Some(encode(&lengths)));
        let names: Vec<_> = values.iter().map(|value| value.as_object().map(|it| Vec::from_iter(it.keys()))).collect();
        self.expect("OBJKEYS", &[&path], Some(encode(&names)));

        let (new, at, stop) = (generate::value(random, 2), index(random), index(random));
        let position = |array: &Vec<Value>| array.iter().position(|it| *it == new).map_or(-1, |index| index as i64);
        let positions: Vec<_> = values.iter().map(|value| value.as_array().map(position)).collect();
        self.expect("ARRINDEX", &[&path, &new.to_string()], Some(encode(&positions)));

        let names =
            ["SET", "MERGE", "DEL", "CLEAR", "TOGGLE", "STRAPPEND", "ARRAPPEND", "ARRINSERT", "ARRPOP", "ARRTRIM"];
        let name = pick(random, &names);
        if pointers.is_empty() && matches!(name, "SET" | "MERGE") {
            return self.add_member(random, &new);
        }
        let (new_text, at_text, stop_text) = (new.to_string(), at.to_string(), stop.to_string());
        let arguments: &[&str] = match name {
            "SET" | "MERGE" | "ARRAPPEND" => &[&path, &new_text],
            "STRAPPEND" => &[&path, r#""\té""#],
            "ARRINSERT" => &[&path, &at_text, &new_text],
            "ARRPOP" => &[&path, &at_text],
            "ARRTRIM" => &[&path, &at_text, &stop_text],
            _ => &[&path],
        };
        let mut changed = self.document.clone();
        let reply = write(&mut changed, name, &pointers, &new, (at, stop));
        self.expect(name, arguments, reply.clone());
        if reply.is_some() {
            self.document = changed;
        }
        if name == "DEL" && self.document == json!({}) {
            self.expect("GET", &[], Some(encode(&None::<String>)));
            return false;
        }
        self.compare(name == "MERGE")
    }

    fn add_member(&mut self, random: &mut Random, new: &Value) -> bool {
        let (parent, name) = (pick(random, &["A", "B", "C"]), generate::name(random));
        let object = self.document.get_mut(parent).and_then(Value::as_object_mut);
        let is_set = object.map(|object| _ = object.insert(name.to_owned(), new.clone()));
        self.expect("SET", &[&format!("{parent}['{name}']"), &new.to_string()], Some(encode(&is_set)));
        self.compare(true)
    }

    /// Compares the documents. New members come last in the engine, but not in the model.
    fn compare(&mut self, may_have_new_members: bool) -> bool {
        if may_have_new_members {
            let reply = self.call("GET", &[]).expect("the document can be read");
            let text = reply.splitn(2, |byte| *byte == b'\n').last().expect("a reply has a line");
            assert_eq!(serde_json::from_slice(text).ok().as_ref(), Some(&self.document), "seed {}", self.seed);
            self.upload();
        }
        self.expect("GET", &[], Some(encode(&self.document.to_string())));
        true
    }
}

/// Applies a write to a tree. Returns its reply, or `None` for an error.
fn write(tree: &mut Value, name: &str, pointers: &[String], new: &Value, (at, stop): (i64, i64)) -> Option<Vec<u8>> {
    let is_affected = |pointer: &String| match (name, tree.pointer(pointer)) {
        ("CLEAR", Some(value)) => cleared(value) != *value && value.as_f64() != Some(0.0),
        _ => true,
    };
    let mut order: Vec<usize> = (0..pointers.len()).filter(|index| is_affected(&pointers[*index])).collect();
    if matches!(name, "SET" | "DEL" | "CLEAR") {
        let all = order.clone();
        let covers = |outer: usize, inner: usize| {
            pointers[inner].starts_with(&format!("{}/", pointers[outer]))
                || (outer < inner && pointers[outer] == pointers[inner])
        };
        order.retain(|inner| !all.iter().any(|outer| covers(*outer, *inner)));
    }
    // Inner values and later elements come first, so that the other pointers stay valid.
    let steps = |index: usize| Vec::from_iter(pointers[index].split('/').map(|step| (step.len(), step)));
    order.sort_by_key(|index| Reverse(steps(*index)));

    let mut results = vec![encode(&None::<i64>); pointers.len()];
    for &index in &order {
        let (parent, last) = pointers[index].rsplit_once('/').expect("no path matches the root");
        let value = tree.pointer_mut(if name == "DEL" { parent } else { &pointers[index] }).expect("it still exists");
        let from_start = |index: i64, array: &Vec<Value>| if index < 0 { index + array.len() as i64 } else { index };
        match (name, value) {
            ("SET", value) => *value = new.clone(),
            ("MERGE", value) => merge(value, new),
            ("CLEAR", value) => *value = cleared(value),
            ("DEL", Value::Array(array)) => _ = array.remove(last.parse().expect("an index")),
            ("DEL", Value::Object(object)) => _ = object.remove(last),
            ("TOGGLE", Value::Bool(value)) => {
                *value = !*value;
                results[index] = encode(&i64::from(*value));
            }
            ("STRAPPEND", Value::String(text)) => {
                *text += "\té";
                results[index] = encode(&text.len());
            }
            ("ARRAPPEND" | "ARRINSERT", Value::Array(array)) => {
                let at = if name == "ARRAPPEND" { array.len() as i64 } else { from_start(at, array) };
                array.insert(usize::try_from(at).ok().filter(|at| *at <= array.len())?, new.clone());
                results[index] = encode(&array.len());
            }
            ("ARRPOP", Value::Array(array)) if !array.is_empty() => {
                let at = from_start(at, array).clamp(0, array.len() as i64 - 1);
                results[index] = encode(&array.remove(at as usize).to_string());
            }
            ("ARRTRIM", Value::Array(array)) => {
                let kept = from_start(at, array)..=from_start(stop, array).max(0);
                *array = (0..).zip(array.drain(..)).filter(|(at, _)| kept.contains(at)).map(|(_, it)| it).collect();
                results[index] = encode(&array.len());
            }
            _ => {}
        }
    }
    Some(match name {
        "SET" | "MERGE" => encode(&()),
        "DEL" | "CLEAR" => encode(&order.len()),
        _ => [format!("*{}\r\n", results.len()).into_bytes(), results.concat()].concat(),
    })
}

fn cleared(value: &Value) -> Value {
    match value {
        Value::Array(_) => json!([]),
        Value::Object(_) => json!({}),
        Value::Number(_) => json!(0),
        Value::Null | Value::Bool(_) | Value::String(_) => value.clone(),
    }
}

fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else { return *target = patch.clone() };
    let mut members = target.as_object().cloned().unwrap_or_default();
    for (name, change) in changes {
        let mut member = members.remove(name).unwrap_or_default();
        merge(&mut member, change);
        members.extend((!change.is_null()).then(|| (name.clone(), member)));
    }
    *target = members.into();
}
