//! What the greetings of the nodes say about their cluster. All of it is pure.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::messages::{Greeting, Member, Standing, View};
use crate::error::{CliError, Code};

/// The nodes that have answered, with their discovery ports.
#[derive(Default)]
pub(crate) struct Survey(pub(crate) Vec<(SocketAddr, Greeting)>);

/// A node that belongs to a cluster.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Peer<'a> {
    pub(crate) address: SocketAddr,
    pub(crate) name: &'a str,
    pub(crate) member: &'a Member,
}

#[derive(Debug)]
pub(crate) enum Verdict<'a> {
    /// No node belongs to a cluster.
    Nothing,
    /// The nodes belong to different clusters.
    Split(CliError),
    /// The cluster has a leader, which these voters know. There is at least one.
    Serving(Vec<Peer<'a>>),
    /// It may elect a leader once more nodes run.
    Leaderless(Peer<'a>),
    /// It can never elect one, because these members have lost their data.
    MajorityLost { survivor: Peer<'a>, lost: Vec<&'a str> },
}

impl Survey {
    /// Keeps the nodes that have answered.
    pub(crate) fn of(answers: Vec<(SocketAddr, Result<Greeting, CliError>)>) -> Survey {
        Survey(answers.into_iter().filter_map(|(address, answer)| Some((address, answer.ok()?))).collect())
    }

    pub(crate) fn standing(&self, name: &str) -> Option<&Standing> {
        self.0.iter().find(|(_, greeting)| greeting.name == name).map(|(_, greeting)| &greeting.standing)
    }

    pub(crate) fn has_busy_node(&self) -> bool {
        self.0.iter().any(|(_, greeting)| greeting.standing == Standing::Busy)
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = Peer<'_>> {
        self.0.iter().filter_map(|(address, Greeting { name, standing })| {
            let Standing::Member(member) = standing else { return None };
            Some(Peer { address: *address, name, member })
        })
    }

    pub(crate) fn verdict(&self) -> Verdict<'_> {
        let Some(newest) = self.peers().max_by_key(|peer| peer.member.incarnation) else { return Verdict::Nothing };
        if self.peers().any(|peer| peer.member.cluster != newest.member.cluster) {
            let all = BTreeSet::from_iter(self.peers().map(|it| format!("{} to {}", it.name, it.member.cluster)));
            let text = format!("the nodes belong to different clusters: {}", Vec::from_iter(all).join(", "));
            let help = "decide which cluster is the right one, and delete the volumes of the other";
            return Verdict::Split(CliError::new(Code::SecondMaster, text).help(help));
        }
        // The nodes that a recovery has left out may still have a leader of their own.
        let current = || self.peers().filter(|peer| peer.member.incarnation == newest.member.incarnation);
        let running = || current().filter_map(|peer| Some((peer, peer.member.view.as_ref()?)));
        let voters = || running().filter(|(_, view)| view.is_voter);
        let led: Vec<Peer<'_>> = voters().filter(|(_, view)| view.has_leader).map(|(peer, _)| peer).collect();
        if !led.is_empty() {
            return Verdict::Serving(led);
        }
        // The log that ends latest has every committed entry that any other survivor has. A node
        // that starts or stops might have that log, or be recovering the cluster already.
        let best = voters().filter(|(_, view)| view.is_intact).max_by_key(|(_, view)| view.last);
        let best = best.filter(|_| current().count() == running().count() && !self.has_busy_node());
        let loss = best.and_then(|(survivor, view)| Some(Verdict::MajorityLost { survivor, lost: self.lost(view)? }));
        loss.unwrap_or(Verdict::Leaderless(newest))
    }

    /// Returns the members without data, if the others could not form a majority even if all ran.
    fn lost<'a>(&self, view: &'a View) -> Option<Vec<&'a str>> {
        let is_lost = |name: &&str| matches!(self.standing(name), Some(Standing::Empty | Standing::Removed));
        let is_learner = |name: &&str| {
            let peer = self.peers().find(|peer| peer.name == *name);
            peer.and_then(|peer| peer.member.view.as_ref()).is_some_and(|view| !view.is_voter)
        };
        let (lost, left): (Vec<&str>, Vec<&str>) = view.members.iter().map(String::as_str).partition(is_lost);
        let votes = left.into_iter().filter(|name| !is_learner(name)).count();
        (!lost.is_empty() && 2 * votes <= view.voters).then_some(lost)
    }
}

/// Says that a cluster has lost its majority, and how to go on.
pub(crate) fn majority_lost(survivor: &Peer<'_>, lost: &[&str]) -> CliError {
    let Peer { name, member, .. } = survivor;
    let (cluster, lost, loss) = (&member.cluster, lost.join(", "), member.next_loss());
    let text = format!("the cluster {cluster} has lost its majority, because the volumes of {lost} are empty");
    CliError::new(Code::VolumesLost, text).help(format!(
        "bring the volumes back; or continue with the data of {name}, which may lack the last acknowledged writes: \
         with Helm, set recover={loss}; see outboard explain OB5004"
    ))
}

/// Says that no node has the data of a cluster, and how to go on.
pub(crate) fn all_lost(cluster: &str) -> CliError {
    let text = format!("all volumes are empty, but the cluster {cluster} has run here, so no new cluster is created");
    CliError::new(Code::VolumesLost, text).help(format!(
        "bring the volumes back; or give that cluster up: with Helm, set replaceCluster={cluster}, and restore.from \
         to get the data from its archive; see outboard explain OB5004"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One word for each node: `E` is empty, `-` is silent, `S` starts, `B` is busy, `L` is a
    /// learner, and a voter has the index of its last entry. `+` means that it knows a leader, `!`
    /// that it has lost entries, `'` that it was recovered, and `*` that it belongs to another
    /// cluster.
    fn verdict(words: &str) -> String {
        let words: Vec<&str> = words.split(' ').collect();
        let members: Vec<String> = (0..words.len()).map(|number| format!("n{number}")).collect();
        let greeting = |(word, name): (&&str, &String)| {
            let view = View {
                has_leader: word.contains('+'),
                is_voter: !word.contains('L'),
                is_intact: !word.contains('!'),
                last: (1, word[..1].parse().unwrap_or(9)),
                voters: words.iter().filter(|word| !word.contains('L')).count(),
                members: members.clone(),
                port: None,
            };
            let cluster = if word.contains('*') { "other" } else { "c" }.to_owned();
            let view = (!word.contains('S')).then_some(view);
            let member = Member { cluster, incarnation: word.contains('\'').into(), view };
            let standing = match *word {
                "E" => Standing::Empty,
                "B" => Standing::Busy,
                _ => Standing::Member(member),
            };
            (*word != "-").then(|| (([127, 0, 0, 1], 1).into(), Greeting { name: name.clone(), standing }))
        };
        match Survey(words.iter().zip(&members).filter_map(greeting).collect()).verdict() {
            Verdict::Nothing => "nothing".to_owned(),
            Verdict::Split(_) => "split".to_owned(),
            Verdict::Serving(voters) => format!("{} serve", voters.len()),
            Verdict::Leaderless(_) => "wait".to_owned(),
            Verdict::MajorityLost { survivor, lost } => format!("{} without {}", survivor.name, lost.join(" ")),
        }
    }

    #[test]
    fn a_majority_is_lost_only_if_no_silent_node_could_bring_it_back() {
        for (nodes, expected) in [
            ("E E -", "nothing"),
            ("E 5+ 5+", "2 serve"),
            ("E 5+ 5+*", "split"),
            ("E 5 5", "wait"),
            ("E - 5", "wait"),
            ("E E 5", "n2 without n0 n1"),
            ("E E S", "wait"),
            ("E E 5!", "wait"),
            ("E 5 L", "n1 without n0"),
            ("E L L", "wait"),
            ("E 7 E 5 E", "n1 without n0 n2 n4"),
            ("E 7! E 5 E", "n3 without n0 n2 n4"),
            ("E S E 5 E", "wait"),
            ("E B E 5 E", "wait"),
            ("E - E 5 -", "wait"),
            ("S' 5+ 5+", "wait"),
            ("3+' 5+ 5+", "1 serve"),
        ] {
            assert_eq!(verdict(nodes), expected, "{nodes}");
        }
    }
}
