//! Parses the definition of a VECTOR field.

use outboard_sdk::{Args, Error, Result};

use super::parse::factor;
use crate::options::{self, bad_arguments, take_if, unsupported};
use crate::vector::{DIMENSIONS_MAX, Element, Hnsw, Metric, Space};

/// Takes the algorithm and the parameters of a VECTOR field.
pub(super) fn space(args: &mut Args) -> Result<Space> {
    let mut hnsw = match Error::quote(&options::value(args, "VECTOR")?).to_ascii_uppercase().as_str() {
        "FLAT" => None,
        "HNSW" => Some(Hnsw::DEFAULT),
        other => return Err(unsupported(&format!("the vector algorithm {other}"), "use FLAT or HNSW")),
    };
    let args = &mut Args::new("FT.CREATE", options::list(args, "VECTOR")?.into_iter());
    let mut element = None;
    let mut dimensions = None;
    let mut metric = None;
    while let Some(name) = args.keyword() {
        let name = &Error::quote(&name);
        let count = |args: &mut Args, max: u64| {
            let count = options::integer(args, name).ok().filter(|count| (1..=max).contains(count));
            count.ok_or_else(|| bad_arguments(name, &format!("Expected an integer from 1 to {max}")))
        };
        match (name.as_str(), &mut hnsw) {
            ("TYPE", _) => element = Some(element_type(args)?),
            ("DIM", _) => dimensions = Some(count(args, DIMENSIONS_MAX)? as u16),
            ("DISTANCE_METRIC", _) => {
                let named = Metric::ALL.into_iter().find(|metric| take_if(args, metric.name()));
                metric = Some(named.ok_or_else(|| bad_arguments(name, "Expected L2, IP or COSINE"))?);
            }
            ("INITIAL_CAP" | "BLOCK_SIZE", _) => _ = options::integer(args, name)?,
            ("M", Some(hnsw)) => hnsw.m = count(args, u32::MAX.into())? as u32,
            ("EF_CONSTRUCTION", Some(hnsw)) => hnsw.ef_construction = count(args, u32::MAX.into())? as u32,
            ("EF_RUNTIME", Some(hnsw)) => hnsw.ef_runtime = count(args, u32::MAX.into())? as u32,
            ("EPSILON", Some(hnsw)) => hnsw.epsilon = factor(args, name)?,
            _ => return Err(bad_arguments("VECTOR", &format!("This algorithm has no parameter {name}"))),
        }
    }
    let (Some(element), Some(dimensions), Some(metric)) = (element, dimensions, metric) else {
        return Err("ERR Missing mandatory parameter: a VECTOR field needs TYPE, DIM and DISTANCE_METRIC".into());
    };
    Ok(Space { dimensions, element, metric, hnsw, is_adaptive: true })
}

/// Takes the value of TYPE.
fn element_type(args: &mut Args) -> Result<Element> {
    if let Some(element) = Element::ALL.into_iter().find(|element| take_if(args, element.name())) {
        return Ok(element);
    }
    let what = format!("the vector type {}", Error::quote(&options::value(args, "TYPE")?));
    Err(unsupported(&what, "use FLOAT16, BFLOAT16, FLOAT32 or FLOAT64"))
}
