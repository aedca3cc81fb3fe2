//! `explain`: explains an error code, without a connection to a cluster.

use crate::did_you_mean;
use crate::error::{CliError, Code};
use crate::output::Output;
use clap::Args;
use serde_json::json;

/// Flags of `explain`.
#[derive(Args, Debug)]
pub(crate) struct ExplainArgs {
    /// Error code, such as OB4001 [default: list all codes]
    pub(crate) code: Option<String>,
}

pub(crate) fn run(args: &ExplainArgs, out: &mut Output) -> Result<(), CliError> {
    match &args.code {
        Some(text) => one(find(text)?, out)?,
        None => {
            for code in Code::all() {
                let title = code.title();
                if out.format().is_json() {
                    out.item(
                        &json!({ "$type": "error_code", "code": code.text(), "exit": code.exit(), "title": title }),
                    )?;
                } else {
                    out.line(format!("{}  exit {:>2}  {title}", code.text(), code.exit()))?;
                }
            }
        }
    }
    out.flush()
}

fn one(code: Code, out: &mut Output) -> Result<(), CliError> {
    let (title, body) = (code.title(), code.explanation());
    if out.format().is_json() {
        let text = code.text();
        let exit = code.exit();
        return out
            .document(&json!({ "$type": "error_code", "code": text, "exit": exit, "title": title, "text": body }));
    }
    let heading = format!("{}: {title} (exit code {})", code.text(), code.exit());
    [heading.as_str(), "", body].iter().try_for_each(|line| out.line(line))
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
