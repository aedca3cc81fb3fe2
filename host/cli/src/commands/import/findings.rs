//! Words what the user must know about a Redis server, apart from its data.

use std::collections::BTreeMap;

use crate::units::plural;
use outboard_interchange::import::{Findings, MissingCommand};
use serde_json::{Value, json};

/// The fields that the findings add to a JSON document.
pub(super) fn fields(findings: &Findings) -> Value {
    json!({
        "replicas": findings.replicas,
        "sentinels": findings.has_sentinels,
        "other_databases": findings.other_databases,
        "missing_commands": command_list(&findings.missing_commands),
    })
}

/// The value of the field `missing_commands`.
pub(super) fn command_list(commands: &[MissingCommand]) -> Value {
    let describe = |command: &MissingCommand| {
        let MissingCommand { name, calls, is_in_use, is_administration, lacks_only_options } = command;
        let mut fields =
            json!({ "name": name, "calls": calls, "in_use": is_in_use, "administration": is_administration });
        if *lacks_only_options {
            fields["only_options"] = true.into();
        }
        fields
    };
    commands.iter().map(describe).collect()
}

/// The warnings about what has changed between two findings about the server at `address`.
pub(super) fn news(address: &str, before: &Findings, now: &Findings) -> Vec<String> {
    let (mut databases, mut commands) = (now.other_databases.clone(), now.missing_commands.clone());
    databases.retain(|number, _| !before.other_databases.contains_key(number));
    commands.retain(|command| before.missing_commands.iter().all(|known| known.name != command.name));
    let mut warnings = Vec::from_iter(about_databases(address, &databases));
    warnings.extend(about_commands(address, &commands));
    if now.has_sentinels && !before.has_sentinels {
        let steps = sentinel_steps(&now.replicas, now.master_name.as_deref());
        warnings.push(format!("Sentinels watch {address}, and must not promote a replica. Before the switch, {steps}"));
    } else if !now.has_sentinels && before.replicas.is_empty() && !now.replicas.is_empty() {
        warnings.push(format!(
            "{address} has replicas ({}); if any tool can promote them, turn that off before the switch",
            now.replicas.join(", ")
        ));
    }
    let gone = before.replicas.iter().filter(|replica| !now.replicas.contains(replica));
    warnings.extend(gone.map(|replica| format!("the replica {replica} has left; if it was promoted, do not switch")));
    warnings
}

/// The warnings that are repeated after the switch.
pub(super) fn summary(address: &str, findings: &Findings) -> Vec<String> {
    let mut warnings = about_commands(address, &findings.missing_commands);
    let databases = about_databases(address, &findings.other_databases);
    warnings.extend(databases.map(|text| format!("{text}; their writers are paused too")));
    let replicas = findings.replicas.join(", ");
    let stays_in_use = !findings.other_databases.is_empty();
    if findings.has_sentinels && stays_in_use {
        let (name, legend) = name_or_placeholder(findings.master_name.as_deref());
        warnings.push(format!(
            "once your clients have moved, send CLIENT UNPAUSE to {address}, and wait until SENTINEL MASTER {name} \
             shows s_down on no Sentinel{legend}; only then restore the priorities of the replicas ({replicas}) or \
             start one that is down, and send SENTINEL RESET {name} to one Sentinel after the other"
        ));
    } else if findings.has_sentinels {
        warnings.push(format!(
            "shut down the Sentinels first, then the replicas ({replicas}), and {address} last; until then, start no \
             replica that is down"
        ));
    } else if !replicas.is_empty() && stays_in_use {
        warnings.push(format!("let nothing promote the replicas ({replicas}) while {address} is paused"));
    } else if !replicas.is_empty() {
        warnings.push(format!("shut down the replicas ({replicas}) before {address}, so that nothing promotes them"));
    }
    warnings
}

/// Names the databases that an import leaves behind, given the number of their keys.
pub(super) fn about_databases(address: &str, databases: &BTreeMap<u64, u64>) -> Option<String> {
    let each = databases.iter().map(|(number, keys)| format!("{} in database {number}", plural(*keys, "key")));
    let list = each.collect::<Vec<_>>().join(", ");
    (!list.is_empty()).then(|| format!("the address names one database, so other keys stay on {address}: {list}"))
}

/// Names the commands that the cluster lacks.
pub(super) fn about_commands(address: &str, commands: &[MissingCommand]) -> Vec<String> {
    let warning = |(is_administration, kind): (bool, &str)| {
        let each = commands.iter().filter(|command| command.is_administration == is_administration);
        let each = each.map(|command| format!("{} ({})", command.title(), plural(command.calls, "call")));
        let list = each.collect::<Vec<_>>().join(", ");
        (!list.is_empty()).then(|| format!("the cluster lacks {kind} that clients of {address} have used: {list}"))
    };
    [(false, "commands"), (true, "administration commands")].into_iter().filter_map(warning).collect()
}

/// Says how to keep Sentinels from promoting one of these replicas.
pub(super) fn sentinel_steps(replicas: &[String], master_name: Option<&str>) -> String {
    let (name, legend) = name_or_placeholder(master_name);
    let remove = format!("send SENTINEL REMOVE {name} to every Sentinel{legend}");
    if replicas.is_empty() {
        return remove;
    }
    format!(
        "send CONFIG SET replica-priority 0 to every replica ({}), where the import's user must be able to log in; \
         or, if no client asks the Sentinels, {remove}",
        replicas.join(", ")
    )
}

/// Says how to keep Sentinels from promoting a replica that takes no commands.
pub(super) fn steps_for_down_replica(replica: &str, master_name: Option<&str>) -> String {
    let (name, legend) = name_or_placeholder(master_name);
    format!(
        "start {replica}, let it connect, and set its replica-priority to 0; or keep it down, and send SENTINEL RESET \
         {name} to one Sentinel after the other{legend}"
    )
}

/// The Sentinels' name for the source, or a placeholder and the words that explain it.
fn name_or_placeholder(master_name: Option<&str>) -> (&str, &'static str) {
    master_name.map_or(("<name>", " (replace <name> by the name that SENTINEL MASTERS shows)"), |name| (name, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_whose_other_databases_have_keys_is_not_to_be_shut_down() {
        for has_sentinels in [false, true] {
            let mut findings = Findings { replicas: vec!["r:1".to_owned()], has_sentinels, ..Findings::default() };
            assert!(summary("old:1", &findings).concat().contains("shut down"));
            findings.other_databases.insert(1, 1);
            let advice = summary("old:1", &findings).concat();
            assert!(!advice.contains("shut down") && advice.contains("SENTINEL RESET") == has_sentinels, "{advice}");
        }
    }

    #[test]
    fn a_name_that_is_not_known_yet_is_explained() {
        assert_eq!(sentinel_steps(&[], Some("shop")), "send SENTINEL REMOVE shop to every Sentinel");
        assert!(["REMOVE <name>", "SENTINEL MASTERS"].iter().all(|text| sentinel_steps(&[], None).contains(text)));
    }
}
