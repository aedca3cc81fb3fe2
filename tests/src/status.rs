//! Parses the output of `status -o json`.

use serde_json::Value;

/// The JSON document that `status` prints.
#[derive(Clone, Debug)]
pub struct Status(pub Value);

/// One node in the document.
#[derive(Clone, Copy, Debug)]
pub struct NodeView<'a>(&'a Value);

impl Status {
    /// Returns the name of the leader, if there is one.
    pub fn leader(&self) -> Option<&str> {
        self.0["leader"].as_str()
    }

    /// Returns `healthy`, `degraded`, …
    pub fn health(&self) -> &str {
        self.0["health"].as_str().expect("the status contains the health")
    }

    /// Returns the highest term that a node reports.
    pub fn term(&self) -> u64 {
        number(&self.0["term"])
    }

    /// Returns the highest commit index that a node reports.
    pub fn commit(&self) -> u64 {
        number(&self.0["commit"])
    }

    /// Returns `equal`, `differs` or `not_compared`.
    pub fn comparison(&self) -> &str {
        self.0["state"]["comparison"].as_str().expect("the status compares the states")
    }

    /// Returns the index at which the states were compared.
    pub fn compared_at(&self) -> Option<u64> {
        self.0["state"]["index"].as_u64()
    }

    /// Returns all members.
    pub fn nodes(&self) -> Vec<NodeView<'_>> {
        self.0["nodes"].as_array().expect("the status lists the nodes").iter().map(NodeView).collect()
    }

    /// Returns whether there is a leader, and every node is in its term and runs an engine.
    pub fn is_formed(&self) -> bool {
        let has_joined =
            |node: &NodeView<'_>| node.0["status"]["term"] == self.term() && node.0["status"]["engine"].is_object();
        self.leader().is_some() && self.nodes().iter().all(has_joined)
    }

    /// Returns whether every node is reachable, has applied all entries, and has the same state.
    pub fn is_settled(&self) -> bool {
        let is_up_to_date = |node: &NodeView<'_>| node.answered() && node.applied() == self.commit();
        self.health() == "healthy"
            && self.nodes().iter().all(is_up_to_date)
            && self.comparison() == "equal"
            && self.compared_at() == Some(self.commit())
    }
}

impl<'a> NodeView<'a> {
    /// Returns the name of the node.
    pub fn name(&self) -> &'a str {
        self.0["name"].as_str().expect("every node has a name")
    }

    /// Returns whether the node responded.
    pub fn answered(&self) -> bool {
        !self.0["status"].is_null()
    }

    /// Returns the index of the last applied entry.
    pub fn applied(&self) -> u64 {
        number(&self.0["status"]["applied"])
    }

    /// Returns the engine as `name version`.
    pub fn engine(&self) -> String {
        let engine = &self.0["status"]["engine"];
        format!("{} {}", engine["name"].as_str().unwrap_or("?"), engine["version"].as_str().unwrap_or("?"))
    }

    /// Returns the index at which the engine was activated.
    pub fn engine_since(&self) -> u64 {
        number(&self.0["status"]["engine_since"])
    }

    /// Returns the number of messages that the node rejected or found malformed.
    pub fn refused(&self) -> u64 {
        self.0["status"]["refused"].as_u64().expect("every node counts the messages that it rejects")
    }
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("expected a number, got {value}"))
}
