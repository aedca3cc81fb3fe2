//! The arguments of FT.AGGREGATE.

use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result};

use super::property;
use crate::options::{self, bad_arguments, take_if};
use crate::request::{Common, Returned, limit};

/// Maximum number of steps. It bounds the recursion of the pipeline.
pub(super) const STEPS_MAX: usize = 64;
/// Maximum number of properties of SORTBY, as in RediSearch.
const SORT_KEYS_MAX: usize = 8;
/// The default number of rows of a page, as in RediSearch.
const PAGE_ROWS: u64 = 1_000;
/// The default and the maximum of MAXIDLE, in milliseconds.
const IDLE_MS_MAX: u64 = 300_000;

pub(super) enum Step {
    Load(Vec<Returned>),
    LoadWhole,
    Apply { expression: Vec<u8>, name: Vec<u8> },
    Filter(Vec<u8>),
    Group(Vec<Vec<u8>>, Vec<Reduce>),
    Arrange(Arrange),
}

pub(super) struct Reduce {
    pub(super) function: Vec<u8>,
    pub(super) arguments: Vec<Vec<u8>>,
    pub(super) name: Vec<u8>,
}

/// SORTBY and LIMIT.
#[derive(Default)]
pub(super) struct Arrange {
    /// The properties, and whether each is descending.
    pub(super) keys: Vec<(Vec<u8>, bool)>,
    pub(super) offset: usize,
    pub(super) count: Option<usize>,
}

/// The option WITHCURSOR.
pub(crate) struct Paging {
    /// The number of rows of a page.
    pub(crate) count: u64,
    pub(crate) idle_ms: u64,
    /// All arguments after the query, from which later pages are computed.
    pub(crate) words: Vec<Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct Aggregation {
    pub(crate) common: Common,
    pub(super) steps: Vec<Step>,
    pub(crate) paging: Option<Paging>,
}

impl FromArgs for Aggregation {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Aggregation> {
        let words: Vec<Vec<u8>> = std::iter::from_fn(|| args.take().ok()).collect();
        let args = &mut Args::new("FT.AGGREGATE", words.clone().into_iter());
        let mut aggregation = Aggregation::default();
        while let Some(option) = args.keyword() {
            aggregation.take_option(&Error::quote(&option), args)?;
            if aggregation.steps.len() > STEPS_MAX {
                return Err(format!("ERR an aggregation has at most {STEPS_MAX} steps").into());
            }
        }
        if let Some(paging) = &mut aggregation.paging {
            paging.words = words;
        }
        Ok(aggregation)
    }
}

impl Aggregation {
    pub(super) fn take_option(&mut self, option: &str, args: &mut Args) -> Result<()> {
        match option {
            "LOAD" if take_if(args, "*") => self.steps.push(Step::LoadWhole),
            "LOAD" => self.steps.push(Step::Load(Returned::list(args, option)?)),
            "APPLY" => {
                let expression = options::value(args, option)?;
                self.steps.push(Step::Apply { name: options::name(args, &expression)?, expression });
            }
            "FILTER" => self.steps.push(Step::Filter(options::value(args, option)?)),
            "GROUPBY" => {
                let (keys, mut reducers) = (options::list(args, option)?, Vec::new());
                while take_if(args, "REDUCE") {
                    let (function, arguments) = (options::value(args, "REDUCE")?, options::list(args, "REDUCE")?);
                    let joined = arguments.iter().map(|word| property(word)).collect::<Vec<_>>().join(&b',');
                    let generated = [b"__generated_alias", &function[..], &joined].concat().to_ascii_lowercase();
                    reducers.push(Reduce { function, arguments, name: options::name(args, &generated)? });
                }
                self.steps.push(Step::Group(keys, reducers));
            }
            "SORTBY" => self.arrange().take_keys(args)?,
            "LIMIT" => {
                let (arrange, (offset, count)) = (self.arrange(), limit(args, u32::MAX.into())?);
                (arrange.offset, arrange.count) = (offset, Some(count));
            }
            "ADDSCORES" => self.common.has_scores = true,
            "WITHCURSOR" => self.paging = Some(Paging::take(args)?),
            _ => self.common.take_option(option, args)?,
        }
        Ok(())
    }

    /// As in RediSearch, SORTBY and LIMIT between two groupings are one step, at the place of the first.
    pub(super) fn arrange(&mut self) -> &mut Arrange {
        let is_relevant = |step: &&mut Step| matches!(step, Step::Arrange(_) | Step::Group(..));
        if !matches!(self.steps.iter_mut().rfind(is_relevant), Some(Step::Arrange(_))) {
            self.steps.push(Step::Arrange(Arrange::default()));
        }
        let Some(Step::Arrange(arrange)) = self.steps.iter_mut().rfind(is_relevant) else {
            unreachable!("it was added")
        };
        arrange
    }
}

impl Paging {
    fn take(args: &mut Args) -> Result<Paging> {
        let positive = |args: &mut Args, option: &str| match options::integer(args, option)? {
            0 => Err(bad_arguments(option, "Value is outside acceptable bounds")),
            number => Ok(number),
        };
        let mut paging = Paging { count: PAGE_ROWS, idle_ms: IDLE_MS_MAX, words: Vec::new() };
        loop {
            if take_if(args, "COUNT") {
                paging.count = positive(args, "COUNT")?;
            } else if take_if(args, "MAXIDLE") {
                paging.idle_ms = positive(args, "MAXIDLE")?.min(IDLE_MS_MAX);
            } else {
                return Ok(paging);
            }
        }
    }
}

impl Arrange {
    fn take_keys(&mut self, args: &mut Args) -> Result<()> {
        if !self.keys.is_empty() {
            return Err("ERR Multiple SORTBY steps are not allowed. Sort multiple fields in a single step".into());
        }
        let words = &mut Args::new("FT.AGGREGATE", options::list(args, "SORTBY")?.into_iter());
        while let Ok(word) = words.take() {
            let name = word.strip_prefix(b"@").filter(|_| self.keys.len() < SORT_KEYS_MAX);
            let name = name.ok_or_else(|| bad_arguments("SORTBY", "Expected up to 8 properties, each with @"))?;
            self.keys.push((name.to_vec(), options::is_descending(words)));
        }
        if take_if(args, "MAX") {
            self.count = Some(options::integer(args, "MAX")?.min(u32::MAX.into()) as usize).filter(|count| *count > 0);
        }
        Ok(())
    }
}
