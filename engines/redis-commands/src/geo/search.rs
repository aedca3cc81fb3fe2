//! Finds the members of a sorted set that are in a circle or a box.

use outboard_sdk::{Args, Command, Error, Key, ReadAccess, Result, Store, View, command, commands};

use super::grid::{Area, Point, Shape};
use super::{format_distance, put_point, take_point, take_unit};
use crate::elements::{Rest, read};
use crate::keyspace::Parts;
use crate::numbers::parse_double;
use crate::output::Output;
use crate::sorted_set::{Cut, SortedSet, store_result};

pub(super) const COMMANDS: &[Command] =
    commands![geosearch, geosearchstore, georadius, georadius_ro, georadiusbymember, georadiusbymember_ro];

/// The commands differ in the arguments that they accept.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Form {
    Radius { by_member: bool, may_store: bool },
    Search,
    SearchStore,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Order {
    NearestFirst,
    FarthestFirst,
}

/// The arguments of a search.
#[derive(Default)]
struct Search {
    /// It stays unknown if it is a member of a key that does not exist.
    center: Option<Point>,
    from_member: bool,
    /// With the length of its unit in meters.
    shape: Option<(Shape, f64)>,
    order: Option<Order>,
    count: Option<usize>,
    /// Whether the first `count` members that are found will do.
    any: bool,
    with_distance: bool,
    with_score: bool,
    with_coordinates: bool,
    destination: Option<Vec<u8>>,
    stores_distance: bool,
}

/// A member in the area.
struct Found {
    member: Vec<u8>,
    score: f64,
    /// In the client's unit.
    distance: f64,
}

impl Search {
    /// Parses the arguments and searches.
    fn run(view: View<'_>, key: &[u8], args: Args, form: Form) -> Result<(Search, Vec<Found>)> {
        let (set, parts) = read::<SortedSet>(view, key)?;
        let search = Search::parse(args, form, &set, &parts)?;
        search.check(form)?;
        let found = search.find(&set, parts);
        Ok((search, found))
    }

    fn parse(mut args: Args, form: Form, set: &SortedSet, parts: &Parts<'_>) -> Result<Search> {
        let take_member = |args: &mut Args| match set.score(parts, &args.take()?) {
            None if set.len() > 0 => Err(Error::constant("ERR could not decode requested zset member")),
            score => Ok(score.map(Point::from_score)),
        };
        let mut search = Search::default();
        if let Form::Radius { by_member, .. } = form {
            search.center = if by_member { take_member(&mut args)? } else { Some(take_point(&mut args)?) };
            if search.center.is_some() {
                search.shape = Some(take_circle(&mut args)?);
            } else {
                args.option::<(Vec<u8>, Vec<u8>)>()?;
            }
        }
        let is_search = !matches!(form, Form::Radius { .. });
        while let Some(word) = args.keyword() {
            let (left, shape) = (args.len(), search.shape.map(|(shape, _)| shape));
            match &word[..] {
                b"WITHDIST" => search.with_distance = true,
                b"WITHHASH" => search.with_score = true,
                b"WITHCOORD" => search.with_coordinates = true,
                b"ANY" => search.any = true,
                b"ASC" => search.order = Some(Order::NearestFirst),
                b"DESC" => search.order = Some(Order::FarthestFirst),
                b"COUNT" => match args.option::<i64>()? {
                    count @ 1.. => search.count = Some(usize::try_from(count).unwrap_or(usize::MAX)),
                    _ => return Err(Error::constant("ERR COUNT must be > 0")),
                },
                b"STORE" | b"STOREDIST" if matches!(form, Form::Radius { may_store: true, .. }) => {
                    (search.destination, search.stores_distance) = (Some(args.option()?), word == b"STOREDIST");
                }
                b"STOREDIST" if form == Form::SearchStore => search.stores_distance = true,
                b"FROMMEMBER" if is_search && left >= 1 && (search.from_member || search.center.is_none()) => {
                    (search.center, search.from_member) = (take_member(&mut args)?, true);
                }
                b"FROMLONLAT" if is_search && left >= 2 && !search.from_member => {
                    search.center = Some(take_point(&mut args)?);
                }
                b"BYRADIUS" if is_search && left >= 2 && !matches!(shape, Some(Shape::Box { .. })) => {
                    search.shape = Some(take_circle(&mut args)?);
                }
                b"BYBOX" if is_search && left >= 3 && !matches!(shape, Some(Shape::Circle { .. })) => {
                    search.shape = Some(take_box(&mut args)?);
                }
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(search)
    }

    /// Checks that the options fit together.
    fn check(&self, form: Form) -> Result<()> {
        if self.details() > 0 && (form == Form::SearchStore || self.destination.is_some()) {
            let storing = if form == Form::SearchStore { "GEOSEARCHSTORE" } else { "STORE option in GEORADIUS" };
            return Err(format!("ERR {storing} is not compatible with WITHDIST, WITHHASH and WITHCOORD options").into());
        }
        if !matches!(form, Form::Radius { .. }) {
            let name = if form == Form::Search { "geosearch" } else { "geosearchstore" };
            if self.center.is_none() && !self.from_member {
                return Err(format!("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {name}").into());
            }
            if self.shape.is_none() {
                return Err(format!("ERR exactly one of BYRADIUS and BYBOX can be specified for {name}").into());
            }
        }
        if self.any && self.count.is_none() {
            return Err(Error::constant("ERR the ANY argument requires COUNT argument"));
        }
        Ok(())
    }

    /// How many values follow each member in the reply.
    fn details(&self) -> usize {
        usize::from(self.with_distance) + usize::from(self.with_score) + usize::from(self.with_coordinates)
    }

    fn find(&self, set: &SortedSet, parts: Parts<'_>) -> Vec<Found> {
        let (Some(center), Some((shape, unit_m))) = (self.center, self.shape) else { return Vec::new() };
        let (area, count) = (Area { center, shape, unit_m }, self.count.unwrap_or(usize::MAX));
        let rank = |score: u64| set.rank_of_score(&parts, Cut::Before(score as f64));
        let cells = area.scores().into_iter();
        let candidates = cells.flat_map(|scores| set.range(parts, rank(scores.start)..rank(scores.end), false));
        let inside = candidates.filter_map(|(member, score)| {
            Some(Found { member, score, distance: area.distance_m(Point::from_score(score))? / unit_m })
        });
        let mut found: Vec<Found> = inside.take(if self.any { count } else { usize::MAX }).collect();
        if let Some(order) = self.order.or(self.count.filter(|_| !self.any).map(|_| Order::NearestFirst)) {
            let sign = if order == Order::NearestFirst { 1.0 } else { -1.0 };
            found.sort_by(|a, b| (sign * a.distance).total_cmp(&(sign * b.distance)));
        }
        found.truncate(count);
        found
    }

    fn reply(&self, view: View<'_>, found: Vec<Found>) -> Output {
        let mut out = Output::new(&view);
        out.array(found.len());
        for Found { member, score, distance } in found {
            if self.details() > 0 {
                out.array(1 + self.details());
            }
            out.bulk(member);
            if self.with_distance {
                out.bulk(format_distance(distance));
            }
            if self.with_score {
                out.value(score as i64);
            }
            if self.with_coordinates {
                put_point(&mut out, Point::from_score(score));
            }
        }
        out
    }

    fn store(&self, store: &mut Store<'_>, destination: &[u8], found: Vec<Found>, event: &str) -> Result<u64> {
        let scored = |found: Found| (found.member, if self.stores_distance { found.distance } else { found.score });
        store_result(store, destination, found.into_iter().map(scored).collect(), event)
    }
}

fn take_circle(args: &mut Args) -> Result<(Shape, f64)> {
    let radius = parse_double(&args.take()?).ok_or("ERR need numeric radius")?;
    if radius < 0.0 {
        return Err(Error::constant("ERR radius cannot be negative"));
    }
    Ok((Shape::Circle { radius }, take_unit(args)?))
}

fn take_box(args: &mut Args) -> Result<(Shape, f64)> {
    let width = parse_double(&args.take()?).ok_or("ERR need numeric width")?;
    let height = parse_double(&args.take()?).ok_or("ERR need numeric height")?;
    if width < 0.0 || height < 0.0 {
        return Err(Error::constant("ERR height or width cannot be negative"));
    }
    Ok((Shape::Box { width, height }, take_unit(args)?))
}

fn list(view: View<'_>, key: &[u8], args: Args, form: Form) -> Result<Output> {
    let (search, found) = Search::run(view, key, args, form)?;
    Ok(search.reply(view, found))
}

fn list_or_store(store: &mut Store<'_>, key: &[u8], args: Args, by_member: bool) -> Result<Output> {
    let (search, found) = Search::run(store.view(), key, args, Form::Radius { by_member, may_store: true })?;
    let Some(destination) = &search.destination else { return Ok(search.reply(store.view(), found)) };
    let stored = search.store(store, destination, found, "georadiusstore")?;
    Ok(Output::new(store).value(stored).done())
}

/// GEOSEARCH key (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius unit | BYBOX
/// width height unit) [ASC|DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH] -- the
/// members in an area. The unit is M, KM, FT or MI.
#[command(read)]
fn geosearch(store: &View, key: Key, arguments: Rest<5>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Search)
}

/// GEOSEARCHSTORE destination source (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS
/// radius unit | BYBOX width height unit) [ASC|DESC] [COUNT count [ANY]] [STOREDIST] -- stores the
/// members in an area, and returns their number. With STOREDIST, their scores are their distances.
#[command(write)]
fn geosearchstore(store: &mut Store, destination: Key, source: Key, arguments: Rest<5>) -> Result<u64> {
    let (search, found) = Search::run(store.view(), &source, arguments.0, Form::SearchStore)?;
    search.store(store, &destination, found, "geosearchstore")
}

/// GEORADIUS key longitude latitude radius M|KM|FT|MI [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT
/// count [ANY]] [ASC|DESC] [STORE key | STOREDIST key] -- returns or stores the members in a
/// circle.
#[command(write)]
fn georadius(store: &mut Store, key: Key, arguments: Rest<4>) -> Result<Output> {
    list_or_store(store, &key, arguments.0, false)
}

/// GEORADIUS_RO key longitude latitude radius M|KM|FT|MI [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT
/// count [ANY]] [ASC|DESC] -- the members in a circle.
#[command(read)]
fn georadius_ro(store: &View, key: Key, arguments: Rest<4>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Radius { by_member: false, may_store: false })
}

/// GEORADIUSBYMEMBER key member radius M|KM|FT|MI [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count
/// [ANY]] [ASC|DESC] [STORE key | STOREDIST key] -- returns or stores the members around one.
#[command(write)]
fn georadiusbymember(store: &mut Store, key: Key, arguments: Rest<3>) -> Result<Output> {
    list_or_store(store, &key, arguments.0, true)
}

/// GEORADIUSBYMEMBER_RO key member radius M|KM|FT|MI [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count
/// [ANY]] [ASC|DESC] -- the members around one.
#[command(read)]
fn georadiusbymember_ro(store: &View, key: Key, arguments: Rest<3>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Radius { by_member: true, may_store: false })
}
