//! FT.HYBRID: a search for text and a search for vectors, whose results are fused into one ranking.
//!
//! Each search contributes its best documents, which are at most a *window*. The fused documents
//! then pass through the steps of an aggregation.

mod fusion;
mod request;

use outboard_sdk::reply::{Encoded, write_array_header, write_map_header};
use outboard_sdk::{Error, Key, Map, Reply, Result, SimpleString, View, command};

use crate::aggregate::given::{Computed, Outcome, Tail};
use crate::index::Index;
use crate::opened::Opened;
use crate::query::{Probe, Query};
use crate::schema::{Kind, Schema};
use crate::search::{Scorer, Search};
use crate::vector::Metric;
use fusion::Ranked;
use request::{Hybrid, Reach, SCORE};

/// FT.HYBRID index SEARCH query VSIM @field $vector [KNN count K k | RANGE count RADIUS radius]
/// [FILTER query] [COMBINE RRF|LINEAR count option ...] [step ...] PARAMS count name value ... --
/// ranks documents by both their text and their vectors.
#[command(read, waits, name = "FT.HYBRID")]
pub(crate) fn hybrid(store: &View, name: Key, request: Hybrid) -> Result<Encoded> {
    let opened = Opened::to_search(store, &name)?;
    let index = &opened.index;
    let text_query = clause(&request, &request.text, "SEARCH", &index.schema)?;
    let vector_query = vector_query(&request, &index.schema)?;
    let tail = Tail::new(*store, index, &text_query, &request.tail, score_names(&request, &index.schema)?)?;

    let needed = || &tail.attributes() | &vector_query.attributes();
    opened.when_ready(store, needed, || {
        let by_text = best_by_text(*store, index, &text_query, request.fusion.window)?;
        let by_vector = best_by_vector(*store, index, &vector_query);
        Ok(reply(&tail.run(request.fusion.fuse(&by_text, &by_vector))?))
    })
}

/// Parses the query of SEARCH, or the FILTER of VSIM.
fn clause(request: &Hybrid, text: &[u8], option: &str, schema: &Schema) -> Result<Query> {
    let query = request.tail.common.query(text, schema, true)?;
    if query.has_vectors() {
        return Err(format!("ERR Vector expressions are not allowed in FT.HYBRID {option}; use KNN or RANGE").into());
    }
    Ok(query)
}

/// Only a window of the documents within a radius counts, so RANGE is a search for neighbors too.
fn vector_query(request: &Hybrid, schema: &Schema) -> Result<Query> {
    let similarity = &request.similarity;
    let field = Error::quote(&similarity.field);
    let attribute = schema.find(&similarity.field).ok_or_else(|| format!("ERR Unknown field `{field}` in VSIM"))?;
    let Kind::Vector(space) = schema.attributes[attribute].kind else {
        return Err(format!("ERR Expected a VECTOR field in VSIM, but `{field}` has another type").into());
    };
    let Some(vector) = request.tail.common.settings.parameters.get(&similarity.parameter) else {
        return Err(format!("ERR No such parameter `{}`", Error::quote(&similarity.parameter)).into());
    };
    let filter = match &similarity.filter {
        Some(text) => clause(request, text, "VSIM FILTER", schema)?,
        None => Query::everything(),
    };

    let window = request.fusion.window;
    let (count, probe) = match similarity.reach {
        Reach::Nearest { count, effort } => {
            let mut probe = Probe::new(attribute, space, vector, f64::INFINITY)?;
            probe.effort = space.hnsw.map(|hnsw| effort.unwrap_or(hnsw.ef_runtime));
            (count.min(window), probe)
        }
        Reach::Within { radius } => (window, Probe::new(attribute, space, vector, radius)?),
    };
    Ok(Query::Nearest { filter: Box::new(filter), count, probe })
}

/// The names of the three scores, in the order in which a fusion returns them.
fn score_names<'r>(request: &'r Hybrid, schema: &Schema) -> Result<[Option<Computed<'r>>; 3]> {
    let names = [&request.text_score_name, &request.similarity.score_name, &request.fusion.score_name];
    for name in names.into_iter().flatten() {
        if schema.find(name).is_some() {
            return Err(format!("ERR Property `{}` already exists in schema", Error::quote(name)).into());
        }
    }
    let [text, vector, fused] = names.map(|name| name.as_deref().map(|name| Computed { name, is_hidden: false }));
    Ok([text, vector, fused.or(Some(Computed { name: SCORE, is_hidden: true }))])
}

/// Returns the matches with the highest scores, the best first.
fn best_by_text(view: View<'_>, index: &Index, query: &Query, window: usize) -> Result<Vec<Ranked>> {
    let search = Search::new(view, index, query);
    let ids = search.first(None, window)?.ids;

    // A scorer needs rising ids.
    let mut scores: Map<u64, f64> = ids.iter().map(|id| (*id, 0.0)).collect();
    if let Some(mut scorer) = Scorer::of(&search) {
        for (id, score) in &mut scores {
            *score = scorer.score(&search.candidate(*id));
        }
    }
    Ok(ids.into_iter().map(|id| Ranked { id, score: scores[&id] }).collect())
}

/// Returns the neighbors, the nearest first.
fn best_by_vector(view: View<'_>, index: &Index, query: &Query) -> Vec<Ranked> {
    let Query::Nearest { probe, .. } = query else { unreachable!("VSIM is a search for neighbors") };
    let search = Search::new(view, index, query);
    let mut neighbors: Vec<(u64, f64)> =
        search.matches().filter_map(|document| Some((document.id, document.distance(probe)?))).collect();
    // The sort is stable, so equal distances stay in the order of their ids.
    neighbors.sort_by(|(_, one), (_, other)| one.total_cmp(other));

    let metric = probe.target.space.metric;
    neighbors.into_iter().map(|(id, distance)| Ranked { id, score: similarity(metric, distance) }).collect()
}

/// Turns a distance into a score, which is 1 for equal unit vectors and falls with the distance.
fn similarity(metric: Metric, distance: f64) -> f64 {
    match metric {
        Metric::L2 => 1.0 / (1.0 + distance),
        // For IP, RediSearch's score rises with the distance, so that LINEAR prefers the farthest.
        Metric::InnerProduct | Metric::Cosine => (1.0 + (1.0 - distance)) / 2.0,
    }
}

/// The reply is a map in both protocols. A node sends maps as arrays in RESP2.
fn reply(outcome: &Outcome) -> Encoded {
    let mut out = Vec::new();
    write_map_header(&mut out, 4);
    SimpleString("total_results").write(&mut out);
    outcome.total.write(&mut out);
    SimpleString("results").write(&mut out);
    outcome.rows.write(&mut out);
    SimpleString("warnings").write(&mut out);
    write_array_header(&mut out, 0);
    // Clients expect the field, but the clock stands still during a command.
    SimpleString("execution_time").write(&mut out);
    0.0_f64.write(&mut out);
    Encoded(out)
}
