//! LATENCY: the spikes and the histograms of the commands' durations on this node.

use super::fields;
use crate::commands::context::call::Call;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::limits::redis::NAMES_MAX;

/// The only event. The others of Redis concern forks, its files and eviction.
const EVENT: &str = "command";

pub(crate) fn latest(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let spikes = call.listener.shared.latency.spikes();
    let Some(&(second, time_ms)) = spikes.recent.back() else { return writer.array(0) };
    writer.array(1);
    writer.array(4);
    writer.bulk(EVENT);
    integers([second, time_ms, spikes.longest_ms], writer);
}

pub(crate) fn history(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    if arguments[2] != EVENT {
        return writer.array(0);
    }
    let spikes = call.listener.shared.latency.spikes().recent;
    writer.array(spikes.len());
    for (second, time_ms) in spikes {
        writer.array(2);
        integers([second, time_ms], writer);
    }
}

/// Answers with the number of events that had spikes.
pub(crate) fn reset(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let is_named = arguments.len() == 2 || arguments[2..].iter().any(|event| event == EVENT);
    writer.integer((is_named && !call.listener.shared.latency.take().recent.is_empty()).into());
}

/// The name of a container stands for its subcommands. A command without a timed call is left out.
pub(crate) fn histogram(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let wanted = &arguments[2..];
    if wanted.len() > NAMES_MAX {
        return writer.error("ERR too many command names; request fewer at once, or name none to get all");
    }
    let is_wanted = |name: &str| wanted.is_empty() || wanted.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    let mut commands = call.listener.shared.called_commands(call.commands.manifest());
    commands.retain(|name, totals| {
        totals.timed_calls() > 0 && (is_wanted(name) || name.split_once('|').is_some_and(|(first, _)| is_wanted(first)))
    });
    writer.map(commands.len());
    for (name, totals) in &commands {
        writer.bulk(name);
        writer.map(2);
        fields::numbers(writer, &[("calls", totals.timed_calls().cast_signed())]);
        writer.bulk("histogram_usec");
        writer.map(totals.histogram().count());
        totals.histogram().for_each(|(end_us, calls)| integers([end_us, calls], writer));
    }
}

fn integers<const N: usize>(numbers: [u64; N], writer: &mut Writer<'_>) {
    numbers.into_iter().for_each(|number| writer.integer(number.cast_signed()));
}
