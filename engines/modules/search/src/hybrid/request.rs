//! The arguments of FT.HYBRID.
//!
//! ```text
//! [2] SEARCH query [SCORER name] [YIELD_SCORE_AS name]
//! VSIM @field $parameter [KNN count pair ... | RANGE count pair ...] [FILTER [count] query ...]
//!      [YIELD_SCORE_AS name]
//! [COMBINE RRF|LINEAR count pair ... [YIELD_SCORE_AS name]] [step or option ...]
//! ```

use outboard_sdk::args::parse_u64;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Map, Result, Set};

use super::fusion::{Fusion, Method};
use crate::aggregate::Aggregation;
use crate::number;
use crate::options::{self, bad_arguments, take_if, unsupported};

/// The property with the fused score, unless the request gives it another name.
pub(super) const SCORE: &[u8] = b"__score";
/// Maximum value of WINDOW. It bounds the memory of a fusion.
const WINDOW_MAX: usize = 100_000;
/// The number of neighbors without KNN and RANGE.
const NEIGHBORS: usize = 10;
const YIELD: &str = "YIELD_SCORE_AS";

pub(crate) struct Hybrid {
    /// The query of SEARCH.
    pub(super) text: Vec<u8>,
    pub(super) text_score_name: Option<Vec<u8>>,
    pub(super) similarity: Similarity,
    pub(super) fusion: Fusion,
    /// The steps after the fusion, and the settings of the queries.
    pub(super) tail: Aggregation,
}

/// The clause VSIM.
pub(super) struct Similarity {
    pub(super) field: Vec<u8>,
    /// The name of the parameter with the vector.
    pub(super) parameter: Vec<u8>,
    pub(super) reach: Reach,
    pub(super) filter: Option<Vec<u8>>,
    pub(super) score_name: Option<Vec<u8>>,
}

#[derive(Copy, Clone)]
pub(super) enum Reach {
    Nearest { count: usize, effort: Option<u32> },
    Within { radius: f64 },
}

impl FromArgs for Hybrid {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Hybrid> {
        let mut tail = Aggregation::default();
        tail.common.settings.dialect = 2;
        tail.common.has_scores = true;

        // The number of searches is optional.
        take_if(args, "2");
        if !take_if(args, "SEARCH") {
            return Err("ERR FT.HYBRID needs SEARCH and a query after the name of the index".into());
        }
        let text = options::value(args, "SEARCH")?;
        let mut text_score_name = None;
        while !take_if(args, "VSIM") {
            let option = Error::quote(&args.keyword().ok_or("ERR VSIM argument is required")?);
            match option.as_str() {
                "SCORER" => tail.common.take_option(&option, args)?,
                YIELD => set_name(&mut text_score_name, options::value(args, YIELD)?)?,
                _ => return Err(refusal(&option, "SEARCH")),
            }
        }

        let similarity = Similarity::take(args)?;
        let fusion = if take_if(args, "COMBINE") { take_fusion(args)? } else { Fusion::default() };
        take_steps(&mut tail, args)?;
        let default_fields: &[&[u8]] = if fusion.score_name.is_some() { &[b"__key"] } else { &[b"__key", SCORE] };
        tail.load_by_default(default_fields);

        let names = [&text_score_name, &similarity.score_name, &fusion.score_name];
        check_names(names.map(Option::as_deref))?;
        Ok(Hybrid { text, text_score_name, similarity, fusion, tail })
    }
}

/// The error for a word that a clause does not have.
fn refusal(option: &str, clause: &str) -> Error {
    match option {
        "DIALECT" => unsupported("DIALECT in FT.HYBRID", "leave it out, because its queries have dialect 2"),
        "WITHCURSOR" => unsupported("WITHCURSOR in FT.HYBRID", "use LIMIT"),
        "EXPLAINSCORE" | "WITHSCORES" => unsupported(&format!("{option} in FT.HYBRID"), "use YIELD_SCORE_AS"),
        "FORMAT" => unsupported(option, "leave it out"),
        _ => format!("ERR Unknown argument `{option}` in {clause}").into(),
    }
}

fn set_name(name: &mut Option<Vec<u8>>, value: Vec<u8>) -> Result<()> {
    if name.replace(value).is_some() {
        return Err(format!("ERR Duplicate {YIELD} argument").into());
    }
    Ok(())
}

/// Fails unless the three scores and the key have different names.
fn check_names([text, vector, fused]: [Option<&[u8]>; 3]) -> Result<()> {
    let mut seen = Set::from([&b"__key"[..]]);
    for name in [text, vector, fused.or(Some(SCORE))].into_iter().flatten() {
        if !seen.insert(name) {
            return Err(format!("ERR Property `{}` specified more than once", Error::quote(name)).into());
        }
    }
    Ok(())
}

impl Similarity {
    fn take(args: &mut Args) -> Result<Similarity> {
        let field = options::value(args, "VSIM")?;
        let field = field.strip_prefix(b"@").ok_or("ERR Missing @ prefix for vector field name")?.to_vec();
        let parameter = options::value(args, "VSIM")?;
        let Some(parameter) = parameter.strip_prefix(b"$").map(<[u8]>::to_vec) else {
            return Err("ERR Invalid vector argument, expected a parameter name starting with $".into());
        };
        let reach = Reach::Nearest { count: NEIGHBORS, effort: None };
        let mut similarity = Similarity { field, parameter, reach, filter: None, score_name: None };

        if take_if(args, "KNN") {
            similarity.take_nearest(args)?;
        } else if take_if(args, "RANGE") {
            similarity.take_range(args)?;
        }
        // A FILTER at any later position is a step.
        if take_if(args, "FILTER") {
            similarity.filter = Some(take_filter(args)?);
        }
        while take_if(args, YIELD) {
            set_name(&mut similarity.score_name, options::value(args, YIELD)?)?;
        }
        Ok(similarity)
    }

    fn take_nearest(&mut self, args: &mut Args) -> Result<()> {
        let mut pairs = NamedValues::take(args, "KNN", &["K", "EF_RUNTIME", "SHARD_K_RATIO", YIELD])?;
        let count = pairs.count("K")?.ok_or("ERR Missing required argument K")?;
        let effort = pairs.count("EF_RUNTIME")?.map(|effort| effort as u32);
        // There are no shards, so the ratio has no effect.
        pairs.factor("SHARD_K_RATIO")?;
        self.reach = Reach::Nearest { count, effort };
        self.score_name = pairs.0.remove(YIELD);
        Ok(())
    }

    fn take_range(&mut self, args: &mut Args) -> Result<()> {
        let mut pairs = NamedValues::take(args, "RANGE", &["RADIUS", "EPSILON", YIELD])?;
        let radius = pairs.parsed("RADIUS", "a number from 0 on", |it| number::float(it).filter(|it| *it >= 0.0))?;
        // As in VECTOR_RANGE, it has no effect.
        pairs.factor("EPSILON")?;
        self.reach = Reach::Within { radius: radius.ok_or("ERR Missing required argument RADIUS")? };
        self.score_name = pairs.0.remove(YIELD);
        Ok(())
    }
}

/// Takes the FILTER of VSIM, which is a query, or a count, a query and hints.
fn take_filter(args: &mut Args) -> Result<Vec<u8>> {
    if args.peek().and_then(parse_u64).is_none() {
        return options::value(args, "FILTER");
    }
    let words = &mut Args::new("FT.HYBRID", options::list(args, "FILTER")?.into_iter());
    let query = options::value(words, "FILTER")?;
    // The hints steer algorithms that this module does not need.
    while let Some(hint) = words.keyword() {
        match Error::quote(&hint).as_str() {
            "POLICY" if take_if(words, "ADHOC") || take_if(words, "BATCHES") => {}
            "POLICY" => return Err(bad_arguments("POLICY", "Expected ADHOC or BATCHES")),
            "BATCH_SIZE" => _ = options::integer(words, "BATCH_SIZE")?,
            other => return Err(refusal(other, "FILTER")),
        }
    }
    Ok(query)
}

fn take_fusion(args: &mut Args) -> Result<Fusion> {
    let mut fusion = Fusion::default();
    let mut pairs;
    if take_if(args, "RRF") {
        pairs = NamedValues::take(args, "RRF", &["CONSTANT", "WINDOW", YIELD])?;
        fusion.method = pairs.factor("CONSTANT")?.map_or(Method::RRF, |constant| Method::ReciprocalRank { constant });
    } else if take_if(args, "LINEAR") {
        pairs = NamedValues::take(args, "LINEAR", &["ALPHA", "BETA", "WINDOW", YIELD])?;
        let weight = |name| pairs.parsed(name, "a number", |it| number::float(it).filter(|it| it.is_finite()));
        fusion.method = match (weight("ALPHA")?, weight("BETA")?) {
            (Some(text_weight), Some(vector_weight)) => Method::Linear { text_weight, vector_weight },
            (Some(_), None) => return Err("ERR Missing value for BETA".into()),
            (None, Some(_)) => return Err("ERR Missing value for ALPHA".into()),
            (None, None) => Method::LINEAR,
        };
    } else {
        return Err(bad_arguments("COMBINE", "Expected RRF or LINEAR"));
    }

    fusion.window = pairs.count("WINDOW")?.unwrap_or(fusion.window);
    if fusion.window > WINDOW_MAX {
        return Err(format!("ERR WINDOW exceeds maximum of {WINDOW_MAX}").into());
    }
    // Clients put the name either among the counted words or after them.
    fusion.score_name = pairs.0.remove(YIELD);
    while take_if(args, YIELD) {
        set_name(&mut fusion.score_name, options::value(args, YIELD)?)?;
    }
    Ok(fusion)
}

/// Takes all remaining arguments.
fn take_steps(tail: &mut Aggregation, args: &mut Args) -> Result<()> {
    let mut has_sort_by = false;
    let mut has_no_sort = false;
    while let Some(option) = args.keyword() {
        let option = Error::quote(&option);
        has_sort_by |= option == "SORTBY";
        match option.as_str() {
            "LOAD" | "APPLY" | "FILTER" | "GROUPBY" | "SORTBY" | "LIMIT" | "PARAMS" | "TIMEOUT" => {
                tail.take_step(&option, args)?;
            }
            "NOSORT" => has_no_sort = true,
            "COMBINE" => return Err("ERR COMBINE must directly follow the clause VSIM".into()),
            _ => return Err(refusal(&option, "FT.HYBRID")),
        }
    }
    if has_no_sort && has_sort_by {
        return Err("ERR NOSORT is not allowed with SORTBY".into());
    }
    // In RediSearch, the default limit belongs to the sorting.
    if !has_no_sort {
        tail.limit_by_default();
    }
    Ok(())
}

/// The counted options of a clause, by their names in uppercase.
struct NamedValues(Map<String, Vec<u8>>);

impl NamedValues {
    fn take(args: &mut Args, clause: &str, known: &[&str]) -> Result<NamedValues> {
        let words = &mut Args::new("FT.HYBRID", options::list(args, clause)?.into_iter());
        let mut values = Map::new();
        while let Some(name) = words.keyword() {
            let name = Error::quote(&name);
            if !known.contains(&name.as_str()) {
                return Err(refusal(&name, clause));
            }
            if values.insert(name.clone(), options::value(words, &name)?).is_some() {
                return Err(format!("ERR Duplicate {name} argument").into());
            }
        }
        Ok(NamedValues(values))
    }

    fn parsed<T>(&self, name: &str, expected: &str, parse: impl Fn(&[u8]) -> Option<T>) -> Result<Option<T>> {
        let Some(value) = self.0.get(name) else { return Ok(None) };
        parse(value).map(Some).ok_or_else(|| format!("ERR Invalid {name} value: expected {expected}").into())
    }

    /// A count beyond 32 bits means the same as the highest within them.
    fn count(&self, name: &str) -> Result<Option<usize>> {
        let count = self.parsed(name, "an integer from 1 on", |value| parse_u64(value).filter(|count| *count > 0))?;
        Ok(count.map(|count| count.min(u32::MAX.into()) as usize))
    }

    fn factor(&self, name: &str) -> Result<Option<f64>> {
        self.parsed(name, "a number from 0 to 1e9", number::factor)
    }
}
