//! The options of FT.SEARCH.

use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result};

use crate::options::{self, NO_SCORES, bad_arguments, take_if, unsupported};
use crate::query::{self, Query, Settings};
use crate::schema::Schema;
use crate::search::Order;

/// Maximum sum of the offset and the count of LIMIT, as in RediSearch.
const RESULTS_MAX: u64 = 1_000_000;
/// Maximum number of fields of RETURN, and of FILTER options.
const FIELDS_MAX: usize = 1024;

/// A field of RETURN.
pub(crate) struct Returned {
    /// The name of an attribute, a field of a hash, or a JSONPath.
    pub(crate) field: Vec<u8>,
    pub(crate) name: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct Request {
    pub(crate) settings: Settings,
    /// The field and the bounds of each FILTER.
    filters: Vec<[Vec<u8>; 3]>,
    /// The field of SORTBY, and whether it is descending.
    sort_by: Option<(Vec<u8>, bool)>,
    pub(crate) offset: usize,
    pub(crate) count: usize,
    pub(crate) only_keys: bool,
    /// If it is empty, whole documents are returned.
    pub(crate) returned: Vec<Returned>,
}

impl Request {
    /// Parses the query, and adds the filters.
    pub(crate) fn query(&self, text: &[u8], schema: &Schema) -> Result<Query> {
        let query = query::parse(text, schema, &self.settings)?;
        if self.filters.is_empty() {
            return Ok(query);
        }
        let filters = self.filters.iter().map(|filter| query::filter(filter, schema, &self.settings));
        filters.chain([Ok(query)]).collect::<Result<_>>().map(Query::And)
    }

    pub(crate) fn order(&self, schema: &Schema) -> Result<Option<Order>> {
        let Some((name, is_descending)) = &self.sort_by else { return Ok(None) };
        let attribute = schema.find(name).or_else(|| schema.find(name.strip_prefix(b"@")?));
        let unknown = || format!("ERR Property `{}` not loaded nor in schema", Error::quote(name));
        Ok(Some(Order { attribute: attribute.ok_or_else(unknown)?, is_descending: *is_descending }))
    }

    fn take_option(&mut self, option: &str, args: &mut Args) -> Result<()> {
        match option {
            "NOCONTENT" => self.only_keys = true,
            "VERBATIM" => self.settings.is_verbatim = true,
            "INFIELDS" => self.settings.fields = options::list(args, option)?,
            "LANGUAGE" => options::language(args)?,
            "FILTER" => {
                let mut next = || options::value(args, option);
                self.filters.push([next()?, next()?, next()?]);
            }
            "RETURN" => {
                let fields = options::list(args, option)?;
                self.only_keys |= fields.is_empty();
                let mut fields = Args::new("FT.SEARCH", fields.into_iter());
                while let Ok(field) = fields.take() {
                    let name =
                        if take_if(&mut fields, "AS") { options::value(&mut fields, "AS")? } else { field.clone() };
                    self.returned.push(Returned { field, name });
                }
            }
            "SORTBY" if self.sort_by.is_some() => return Err(bad_arguments(option, "It can be given only once")),
            "SORTBY" => {
                self.sort_by = Some((options::value(args, option)?, !take_if(args, "ASC") && take_if(args, "DESC")))
            }
            // The count is always exact.
            "WITHCOUNT" => {}
            "LIMIT" => {
                let (offset, count) = (options::integer(args, option)?, options::integer(args, option)?);
                if offset.saturating_add(count) > RESULTS_MAX {
                    return Err(format!("ERR LIMIT exceeds maximum of {RESULTS_MAX}").into());
                }
                (self.offset, self.count) = (offset as usize, count as usize);
            }
            "PARAMS" => self.take_parameters(args)?,
            "DIALECT" => match options::integer(args, option)? {
                dialect @ 1..=4 => self.settings.dialect = dialect,
                _ => return Err("ERR DIALECT requires a non negative integer >=1 and <= 4".into()),
            },
            "WITHSCORES" | "EXPLAINSCORE" | "SCORER" => return Err(unsupported(option, NO_SCORES)),
            "TIMEOUT" if take_if(args, "0") => {}
            "TIMEOUT" => return Err(unsupported(option, "a search ends at the cluster's limit `fuel`")),
            "SLOP" | "INORDER" => return Err(unsupported(option, "put a phrase into double quotes")),
            "GEOFILTER" | "INKEYS" | "NOSTOPWORDS" | "WITHPAYLOADS" | "PAYLOAD" | "WITHSORTKEYS" | "SUMMARIZE"
            | "HIGHLIGHT" | "EXPANDER" | "WITHOUTCOUNT" | "FORMAT" => return Err(unsupported(option, "leave it out")),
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

impl FromArgs for Request {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Request> {
        let mut request =
            Request { count: 10, settings: Settings { dialect: 1, ..Settings::default() }, ..Request::default() };
        while let Some(option) = args.keyword() {
            request.take_option(&Error::quote(&option), args)?;
        }
        if request.returned.len().max(request.filters.len()).max(request.settings.fields.len()) > FIELDS_MAX {
            return Err(format!("ERR RETURN, INFIELDS and FILTER name at most {FIELDS_MAX} fields each").into());
        }
        Ok(request)
    }
}
