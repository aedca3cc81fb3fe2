//! The options of FT.SEARCH, and those that FT.AGGREGATE shares with it.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result};

use crate::language::Language;
use crate::options::{self, bad_arguments, take_if, unsupported};
use crate::query::{self, Query, Settings};
use crate::schema::Schema;
use crate::search::{Order, SortKey};

/// Maximum sum of the offset and the count of LIMIT, as in RediSearch.
const RESULTS_MAX: u64 = 1_000_000;
/// Maximum number of fields of RETURN, and of FILTER options.
const FIELDS_MAX: usize = 1024;

const UNRANKED: Error = Error::constant(
    "ERR this index has no scores, because an earlier version of the module has created it; \
     drop it with FT.DROPINDEX, which keeps the documents, and create it again",
);

/// A field of RETURN or LOAD.
pub(crate) struct Returned {
    /// The name of an attribute, a field of a hash, or a JSONPath.
    pub(crate) field: Vec<u8>,
    pub(crate) name: Vec<u8>,
}

impl Returned {
    /// Takes a count, and as many words of the form `field [AS name]`.
    pub(crate) fn list(args: &mut Args, option: &str) -> Result<Vec<Returned>> {
        let (mut words, mut all) = (Args::new("FT.SEARCH", options::list(args, option)?.into_iter()), Vec::new());
        while let Ok(field) = words.take() {
            all.push(Returned { name: options::name(&mut words, &field)?, field });
        }
        Ok(all)
    }
}

/// Takes the offset and the count of LIMIT.
pub(crate) fn limit(args: &mut Args, sum_max: u64) -> Result<(usize, usize)> {
    let (offset, count) = (options::integer(args, "LIMIT")?, options::integer(args, "LIMIT")?);
    if offset.saturating_add(count) > sum_max {
        return Err(format!("ERR LIMIT exceeds maximum of {sum_max}").into());
    }
    Ok((offset as usize, count as usize))
}

/// Takes the value of TIMEOUT. It has no effect: an engine has no clock that runs during a command,
/// and a search ends with an error at the cluster's limit `fuel`.
fn check_timeout(args: &mut Args) -> Result<()> {
    let value = args.take().map_err(|_| "ERR Need argument for TIMEOUT")?;
    if parse_i64(&value).is_none_or(|timeout_ms| timeout_ms < 0) {
        return Err("ERR TIMEOUT requires a non negative integer".into());
    }
    Ok(())
}

/// The options of both commands.
pub(crate) struct Common {
    pub(crate) settings: Settings,
    /// A SCORER that this module lacks. Some clients name one even if they use no scores.
    unknown_scorer: Option<String>,
    /// Whether the client gets scores.
    pub(crate) has_scores: bool,
}

impl Default for Common {
    fn default() -> Common {
        Common { settings: Settings { dialect: 1, ..Settings::default() }, unknown_scorer: None, has_scores: false }
    }
}

impl Common {
    /// Parses the query. `is_by_score` says that the scores decide the order.
    pub(crate) fn query(&self, text: &[u8], schema: &Schema, is_by_score: bool) -> Result<Query> {
        if let Some(scorer) = self.unknown_scorer.as_ref().filter(|_| self.has_scores || is_by_score) {
            return Err(unsupported(&format!("SCORER {scorer}"), "use BM25STD"));
        }
        if self.has_scores && schema.additions.is_none() {
            return Err(UNRANKED);
        }
        query::parse(text, schema, &self.settings)
    }

    pub(crate) fn take_option(&mut self, option: &str, args: &mut Args) -> Result<()> {
        match option {
            "VERBATIM" => self.settings.is_verbatim = true,
            "LANGUAGE" => self.settings.language = Some(Language::take(args)?),
            "PARAMS" => self.take_parameters(args)?,
            "DIALECT" => match options::integer(args, option)? {
                dialect @ 1..=4 => self.settings.dialect = dialect,
                _ => return Err("ERR DIALECT requires a non negative integer >=1 and <= 4".into()),
            },
            "SCORER" if take_if(args, "BM25STD") || take_if(args, "BM25") => {}
            "SCORER" => self.unknown_scorer = Some(Error::quote(&options::value(args, option)?)),
            "WITHCOUNT" => {}
            "TIMEOUT" => check_timeout(args)?,
            "SLOP" => {
                let slop = parse_i64(&options::value(args, option)?);
                let slop = slop.ok_or_else(|| bad_arguments(option, "Expected an integer"))?;
                // A negative slop allows any distance.
                self.settings.proximity.slop = u64::try_from(slop).ok();
            }
            "INORDER" => self.settings.proximity.is_in_order = true,
            "INKEYS" | "NOSTOPWORDS" | "WITHPAYLOADS" | "PAYLOAD" | "SUMMARIZE" | "HIGHLIGHT" | "EXPANDER"
            | "EXPLAINSCORE" | "FORMAT" | "WITHSCHEMA" => return Err(unsupported(option, "leave it out")),
            _ => return Err(format!("ERR Unknown argument `{option}`").into()),
        }
        Ok(())
    }

    fn take_parameters(&mut self, args: &mut Args) -> Result<()> {
        let mut words = options::list(args, "PARAMS")?.into_iter();
        while let Some(name) = words.next() {
            let value = words.next().ok_or("ERR Parameters must be specified in PARAM VALUE pairs")?;
            if self.settings.parameters.contains_key(&name) {
                return Err(format!("ERR Duplicate parameter `{}`", Error::quote(&name)).into());
            }
            self.settings.parameters.insert(name, value);
        }
        Ok(())
    }
}

#[derive(Default)]
pub(crate) struct Request {
    pub(crate) common: Common,
    /// The field of SORTBY, and whether it is descending.
    pub(crate) sort_by: Option<(Vec<u8>, bool)>,
    pub(crate) offset: usize,
    pub(crate) count: usize,
    pub(crate) only_keys: bool,
    pub(crate) has_sort_keys: bool,
    pub(crate) is_without_count: bool,
    /// If it is empty, whole documents are returned.
    pub(crate) returned: Vec<Returned>,
}

impl Request {
    pub(crate) fn order<'q>(&self, schema: &Schema, query: &'q Query) -> Result<Option<Order<'q>>> {
        let Some((name, is_descending)) = &self.sort_by else { return Ok(None) };
        let distance = |name| query.distances().into_iter().find(|(known, _)| *known == name);
        let find =
            |name| schema.find(name).map(SortKey::Attribute).or_else(|| Some(SortKey::Distance(distance(name)?.1)));
        let key = find(name).or_else(|| find(name.strip_prefix(b"@")?));
        let unknown = || format!("ERR Property `{}` not loaded nor in schema", Error::quote(name));
        Ok(Some(Order { key: key.ok_or_else(unknown)?, is_descending: *is_descending }))
    }

    fn take_option(&mut self, option: &str, args: &mut Args) -> Result<()> {
        match option {
            "NOCONTENT" => self.only_keys = true,
            "WITHSCORES" => self.common.has_scores = true,
            "WITHSORTKEYS" => self.has_sort_keys = true,
            "WITHOUTCOUNT" => self.is_without_count = true,
            "INFIELDS" => self.common.settings.fields = options::list(args, option)?,
            "FILTER" => self.common.settings.filters.push(options::values(args, option)?),
            "GEOFILTER" => self.common.settings.circles.push(options::values(args, option)?),
            "RETURN" => {
                let fields = Returned::list(args, option)?;
                self.only_keys |= fields.is_empty();
                self.returned.extend(fields);
            }
            "SORTBY" if self.sort_by.is_some() => return Err(bad_arguments(option, "It can be given only once")),
            "SORTBY" => self.sort_by = Some((options::value(args, option)?, options::is_descending(args))),
            "LIMIT" => (self.offset, self.count) = limit(args, RESULTS_MAX)?,
            _ => self.common.take_option(option, args)?,
        }
        Ok(())
    }
}

impl FromArgs for Request {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Request> {
        let mut request = Request { count: 10, ..Request::default() };
        while let Some(option) = args.keyword() {
            request.take_option(&Error::quote(&option), args)?;
        }
        let Settings { filters, circles, fields, .. } = &request.common.settings;
        if request.returned.len().max(filters.len() + circles.len()).max(fields.len()) > FIELDS_MAX {
            return Err(format!("ERR RETURN, INFIELDS and FILTER name at most {FIELDS_MAX} fields each").into());
        }
        Ok(request)
    }
}
