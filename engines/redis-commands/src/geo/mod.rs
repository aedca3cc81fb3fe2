//! Places on the earth. They are the members of an ordinary sorted set, whose scores encode their
//! coordinates (`grid.rs`). `search.rs` finds those in an area.

mod grid;
mod search;

use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, View, command, commands, concat_commands};

use crate::elements::{Rest, read};
use crate::numbers::parse_double;
use crate::output::Output;
use crate::sorted_set::{self, AddOptions, SortedSet};
use grid::Point;

const OWN_COMMANDS: &[Command] = commands![geoadd, geopos, geodist, geohash];
pub(crate) const COMMANDS: &[Command] = concat_commands![OWN_COMMANDS, search::COMMANDS];

/// Takes the arguments `longitude latitude`.
fn take_point(args: &mut Args) -> Result<Point> {
    let mut degrees = || parse_double(&args.take()?).ok_or(Error::NOT_A_FLOAT);
    let point @ Point { longitude, latitude } = Point { longitude: degrees()?, latitude: degrees()? };
    if !point.is_valid() {
        return Err(Error::new(format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}")));
    }
    Ok(point)
}

/// Takes the name of a unit, and returns its length in meters.
fn take_unit(args: &mut Args) -> Result<f64> {
    match args.keyword().as_deref() {
        Some(b"M") => Ok(1.0),
        Some(b"KM") => Ok(1000.0),
        Some(b"FT") => Ok(0.3048),
        Some(b"MI") => Ok(1609.34),
        _ => Err(Error::constant("ERR unsupported unit provided. please use M, KM, FT, MI")),
    }
}

/// Appends coordinates, with up to 17 decimals.
fn put_point(out: &mut Output, point: Point) -> &mut Output {
    out.array(2);
    for degrees in [point.longitude, point.latitude] {
        let text = format!("{degrees:.17}");
        out.raw(b",").raw(text.trim_end_matches('0').trim_end_matches('.').as_bytes()).raw(b"\r\n");
    }
    out
}

/// Formats a distance with four decimals.
fn format_distance(distance: f64) -> String {
    let scaled = (distance * 10_000.0).round_ties_even() as u64;
    format!("{}.{:04}", scaled / 10_000, scaled % 10_000)
}

/// Returns the place of each member.
fn points_of(view: View<'_>, key: &[u8], members: &[Value]) -> Result<Vec<Option<Point>>> {
    let (set, parts) = read::<SortedSet>(view, key)?;
    Ok(members.iter().map(|member| set.score(&parts, member).map(Point::from_score)).collect())
}

/// GEOADD key [NX|XX] [CH] longitude latitude member [longitude latitude member ...] -- adds places
/// to a sorted set or moves them. Returns how many are new, or with CH how many have changed.
#[command(write)]
fn geoadd(store: &mut Store, key: Key, arguments: Rest<3>) -> Result<Output> {
    let Rest(mut args) = arguments;
    let options = AddOptions::take(&mut args, &["NX", "XX", "CH"]);
    if args.is_empty() || args.len() % 3 > 0 || (options.only_new && options.only_existing) {
        return Err(Error::SYNTAX);
    }
    let mut members = Vec::with_capacity(args.len() / 3);
    while !args.is_empty() {
        let score = take_point(&mut args)?.score();
        members.push((args.take()?, score));
    }
    sorted_set::add(store, &key, &options, members)
}

/// GEOPOS key [member ...] -- the longitude and latitude of each member, or nil.
#[command(read)]
fn geopos(store: &View, key: Key, members: Vec<Value>) -> Result<Output> {
    let mut out = Output::new(store);
    points_of(*store, &key, &members)?.into_iter().fold(out.array(members.len()), |out, point| match point {
        Some(point) => put_point(out, point),
        None => out.nil_array(),
    });
    Ok(out)
}

/// GEOHASH key [member ...] -- the standard geohash of each member, or nil.
#[command(read)]
fn geohash(store: &View, key: Key, members: Vec<Value>) -> Result<Vec<Option<Vec<u8>>>> {
    Ok(points_of(*store, &key, &members)?.into_iter().map(|point| Some(point?.geohash().to_vec())).collect())
}

/// GEODIST key member member [M|KM|FT|MI] -- the distance between two members, or nil.
#[command(read)]
fn geodist(store: &View, key: Key, from: Value, to: Value, unit: Rest<0>) -> Result<Option<String>> {
    let Rest(mut args) = unit;
    let unit_m = if args.len() == 1 { take_unit(&mut args)? } else { 1.0 };
    args.finish()?;
    let points = points_of(*store, &key, &[from, to])?;
    Ok(points[0].zip(points[1]).map(|(from, to)| format_distance(from.distance_m(to) / unit_m)))
}
