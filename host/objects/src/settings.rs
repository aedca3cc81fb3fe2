//! The variables and the shared files of AWS's tools, and the endpoint that follows from them.

use crate::error::{Error, ErrorKind};
use crate::variant::Variant;
use rusty_s3::UrlStyle;
use std::collections::BTreeMap;
use url::Url;

/// The domains of Alibaba's OSS and Tencent's COS, which refuse a bucket in the path.
const HOST_STYLE_DOMAINS: [&str; 3] = [".aliyuncs.com", ".myqcloud.com", ".tencentcos.cn"];

/// Settings by name. An empty value counts as unset.
#[derive(Clone, Default)]
pub(crate) struct Values(pub(crate) BTreeMap<String, String>);

impl Values {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Adds the settings of one section of an INI file. A nested setting is named `BLOCK.NAME`.
    fn add_section(&mut self, text: &str, section: &str) {
        let mut inside = false;
        let mut block: Option<(String, usize)> = None;
        for line in text.trim_start_matches('\u{feff}').split(['\n', '\r']) {
            let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
            if let Some((header, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                inside = header.strip_prefix("profile ").unwrap_or(header).trim().trim_matches('"') == section;
                block = None;
            } else if let Some((name, value)) = line.split_once('=')
                && inside
                && !line.starts_with(['#', ';'])
            {
                let name = name.trim().to_ascii_lowercase();
                // The shell finds the comments of a command, and knows its quotes.
                let value = if name == "credential_process" { value } else { without_comment(value) };
                if let Some((parent, parent_indent)) = &block
                    && indent > *parent_indent
                {
                    self.0.insert(format!("{parent}.{name}"), value.to_owned());
                } else {
                    // A name without a value opens a block of indented settings for one service.
                    block = value.is_empty().then(|| (name.clone(), indent));
                    self.0.insert(name, value.to_owned());
                }
            }
        }
    }
}

/// As in the SDK for Go, `#` and `;` begin a comment only after a blank.
fn without_comment(value: &str) -> &str {
    let mut prefixes = value.match_indices(['#', ';']).map(|(at, _)| &value[..at]);
    prefixes.find(|before| before.ends_with([' ', '\t'])).map_or(value, str::trim_end)
}

/// The variables, and the profile that they select. A variable overrides the profile.
pub(crate) struct Settings {
    pub(crate) variables: Values,
    pub(crate) profile: Values,
}

impl Settings {
    /// Reads the profile from the shared files.
    pub(crate) fn read(variables: Values) -> Result<Settings, Error> {
        let name = variables.get("AWS_PROFILE");
        let profile = read_profile(&variables, name.unwrap_or("default"))?;
        match name {
            Some(name) if profile.0.is_empty() && name != "default" => {
                let message = format!("AWS_PROFILE names the profile {name:?}, which the shared files do not have");
                Err(Error::new(ErrorKind::NoCredentials, message).advise("add the profile, or correct AWS_PROFILE"))
            }
            Some(_) | None => Ok(Settings { variables, profile }),
        }
    }

    /// The first of the variables that is set, or else the profile's setting.
    pub(crate) fn get(&self, variables: &[&str], setting: &str) -> Option<&str> {
        variables.iter().find_map(|name| self.variables.get(name)).or_else(|| self.profile.get(setting))
    }

    pub(crate) fn region(&self) -> Result<&str, Error> {
        let region = self.get(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region").unwrap_or("us-east-1");
        if !region.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter)) {
            return Err(unusable(format!("AWS_REGION is {region:?}, which is not the name of a region")));
        }
        Ok(region)
    }

    fn custom_endpoint(&self, service: &str) -> Option<&str> {
        self.get(&[&format!("AWS_ENDPOINT_URL_{}", service.to_ascii_uppercase()), "AWS_ENDPOINT_URL"], "endpoint_url")
    }

    /// The endpoint of the service `s3` or `sts`.
    pub(crate) fn endpoint(&self, service: &str) -> Result<Url, Error> {
        let (region, custom) = (self.region()?, self.custom_endpoint(service));
        // Ignoring that section would send the data to AWS instead of the store that it names.
        if custom.is_none() && self.profile.get("services").is_some() {
            return Err(unusable("AWS_ENDPOINT_URL is not set, and the profile's `services` are not supported"));
        }

        let variant = Variant::of(self)?;
        let url = match custom {
            Some(custom) => {
                variant.check_plain()?;
                plain_url(custom)
            }
            None => plain_url(&format!("https://{}", variant.host(service, region)?)),
        };
        url.ok_or_else(|| unusable("AWS_ENDPOINT_URL is not of the form https://HOST[:PORT]"))
    }

    /// Where the bucket is. AWS's certificates cover a bucket's host only if its name is one label.
    pub(crate) fn locate(&self, bucket: &str) -> Result<rusty_s3::Bucket, Error> {
        let is_label = bucket.chars().all(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '-'));
        let endpoint = self.endpoint("s3")?;
        let demands_host = HOST_STYLE_DOMAINS.iter().any(|domain| endpoint.domain().unwrap_or("").ends_with(domain));
        let refuse = |reason| Err(unusable(format!("AWS_S3_ADDRESSING_STYLE (addressing_style) {reason}")));
        let style = match self.get(&["AWS_S3_ADDRESSING_STYLE"], "s3.addressing_style").unwrap_or("auto") {
            "virtual" if endpoint.domain().is_none() => return refuse("is virtual, but the endpoint is an IP address"),
            "virtual" => UrlStyle::VirtualHost,
            "auto" if is_label && (demands_host || self.custom_endpoint("s3").is_none()) => UrlStyle::VirtualHost,
            "auto" | "path" => UrlStyle::Path,
            _ => return refuse("must be auto, path or virtual"),
        };
        rusty_s3::Bucket::new(endpoint, style, bucket.to_owned(), self.region()?.to_owned())
            .map_err(|error| Error::new(ErrorKind::Address, format!("the bucket {bucket} has no URL: {error}")))
    }
}

/// Reads a profile from the shared files. It is empty if they do not have it.
pub(crate) fn read_profile(variables: &Values, name: &str) -> Result<Values, Error> {
    let mut profile = Values::default();
    for (variable, file) in [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")] {
        let named = variables.get(variable);
        let usual = variables.get("HOME").map(|home| format!("{home}/.aws/{file}"));
        let Some(path) = named.or(usual.as_deref()) else { continue };
        match std::fs::read_to_string(path) {
            Ok(text) => profile.add_section(&text, name),
            // A service often may not enter its home directory.
            Err(_) if !std::path::Path::new(path).exists() => {}
            Err(error) => return Err(unusable(format!("cannot read {path} ({variable}): {error}"))),
        }
    }
    Ok(profile)
}

/// Reads a URL of HTTP or HTTPS that has no user and no password.
pub(crate) fn plain_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && !url.authority().contains('@'))
}

pub(crate) fn unusable(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Settings, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Settings {
        /// Reads pairs `NAME=VALUE` that spaces separate.
        pub(crate) fn of(variables: &str) -> Result<Settings, Error> {
            let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
            let variables = Values(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
            Settings::read(variables)
        }
    }

    fn url(bucket: &str, variables: &str) -> Result<String, Error> {
        Ok(Settings::of(variables)?.locate(bucket)?.base_url().to_string())
    }

    #[test]
    fn only_plain_buckets_of_aws_alibaba_and_tencent_have_their_own_host() {
        for (bucket, variables, expected) in [
            ("b", "AWS_REGION=", "https://b.s3.us-east-1.amazonaws.com/"),
            ("b", "AWS_DEFAULT_REGION=cn-north-1", "https://b.s3.cn-north-1.amazonaws.com.cn/"),
            ("a.b", "AWS_REGION=eu-west-1 AWS_DEFAULT_REGION=x", "https://s3.eu-west-1.amazonaws.com/a.b/"),
            ("b", "AWS_S3_ADDRESSING_STYLE=path", "https://s3.us-east-1.amazonaws.com/b/"),
            ("b", "AWS_ENDPOINT_URL=https://oss-cn-beijing.aliyuncs.com", "https://b.oss-cn-beijing.aliyuncs.com/"),
            ("b-1", "AWS_ENDPOINT_URL=https://cos.ap-seoul.myqcloud.com", "https://b-1.cos.ap-seoul.myqcloud.com/"),
            ("b", "AWS_ENDPOINT_URL=http://[::1]:9000", "http://[::1]:9000/b/"),
            ("b", "AWS_ENDPOINT_URL=http://all AWS_ENDPOINT_URL_S3=https://one/s3", "https://one/s3/b/"),
        ] {
            assert_eq!(url(bucket, variables).unwrap(), expected);
        }
    }

    #[test]
    fn a_malformed_variable_is_named() {
        for pair in ["AWS_REGION=a.b/", "AWS_ENDPOINT_URL=a:90", "AWS_ENDPOINT_URL=http://a:hush@b", "AWS_PROFILE=x"] {
            let error = url("b", pair).unwrap_err().to_string();
            assert!(error.starts_with(pair.split_once('=').unwrap().0) && !error.contains("hush"), "{error}");
        }
    }

    #[test]
    fn a_profile_may_have_a_byte_order_mark_any_line_ends_and_comments_after_values() {
        let mut profile = Values::default();
        let text = "\u{feff}[default]\ra = 1  # x\r\nb = 2#;3\t; y\ns3 = # z\r\n c = 4\ncredential_process = d ' #'";
        profile.add_section(text, "default");
        let values = ["a", "b", "s3.c", "credential_process"].map(|name| profile.get(name));
        assert_eq!(values, ["1", "2#;3", "4", "d ' #'"].map(Some));
    }

    #[test]
    fn a_profile_applies_unless_a_variable_overrides_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "[default]\nregion=one\n[profile p] # x\r\n  region = two\r\n#region=no\ns3 =\n  region = no\n\
                    [profile q]\ns3=\n a=b\nendpoint_url = http://q\n[profile r]\nservices = local\n";
        std::fs::write(&file, text).unwrap();
        let url = |variables| url("b", &format!("AWS_CONFIG_FILE={} {variables}", file.path().display()));
        assert_eq!(url("").unwrap(), "https://b.s3.one.amazonaws.com/");
        assert_eq!(url("AWS_PROFILE=p").unwrap(), "https://b.s3.two.amazonaws.com/");
        assert_eq!(url("AWS_PROFILE=p AWS_REGION=three").unwrap(), "https://b.s3.three.amazonaws.com/");
        assert_eq!(url("AWS_PROFILE=q").unwrap(), "http://q/b/");
        assert_eq!(url("AWS_PROFILE=r").unwrap_err().kind(), ErrorKind::Settings);
    }
}
