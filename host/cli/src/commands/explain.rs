//! `explain`: explains an error code, without a connection to a cluster.

use crate::did_you_mean;
use crate::error::{CliError, Code};
use crate::output::{Output, json};
use clap::Args;
use serde_json::json;

/// Flags of `explain`.
#[derive(Args, Debug)]
pub(crate) struct ExplainArgs {
    /// Error code, such as OB4001 [default: list all codes]
    pub(crate) code: Option<String>,
}

pub(crate) fn run(args: &ExplainArgs, out: &mut Output) -> Result<(), CliError> {
    let brief = |it: Code| json!({ "$type": "error_code", "code": it.text(), "exit": it.exit(), "title": it.title() });
    if let Some(code) = args.code.as_deref().map(find).transpose()? {
        let heading = format!("{}: {} (exit code {})", code.text(), code.title(), code.exit());
        let document = json::merged(brief(code), json!({ "text": code.explanation() }));
        return out.report([heading.as_str(), "", code.explanation()], document);
    }
    for code in Code::all() {
        out.event([format!("{}  exit {:>2}  {}", code.text(), code.exit(), code.title())], &brief(code))?;
    }
    out.flush()
}

fn find(text: &str) -> Result<Code, CliError> {
    let wanted = text.to_ascii_uppercase();
    let found = Code::all().find(|code| code.text() == wanted || code.text()[2..] == wanted);
    found.ok_or_else(|| {
        let error = CliError::new(Code::Usage, format!("unknown error code {text}"));
        match did_you_mean::nearest(&wanted, Code::all().map(Code::text)) {
            Some(near) => error.help(format!("outboard explain {near}")),
            None => error.help("outboard explain"),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_found_in_any_case_and_without_their_letters() {
        assert_eq!(find("ob4001").expect("known"), Code::ValueDiffers);
        assert_eq!(find("4001").expect("known"), Code::ValueDiffers);
        assert!(find("OB4999").expect_err("unknown").help.is_some());
    }
}
