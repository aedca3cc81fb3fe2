//! The hosts of AWS's own services, with their variants for FIPS 140 and for IPv6.

use crate::error::Error;
use crate::settings::{Settings, unusable};

const FIPS: &str = "AWS_USE_FIPS_ENDPOINT";
const DUAL_STACK: &str = "AWS_USE_DUALSTACK_ENDPOINT";

/// Which of a service's endpoints the settings ask for.
#[derive(Copy, Clone)]
pub(crate) struct Variant {
    is_fips: bool,
    is_dual_stack: bool,
}

impl Variant {
    pub(crate) fn of(settings: &Settings) -> Result<Variant, Error> {
        Ok(Variant { is_fips: switch(settings, FIPS)?, is_dual_stack: switch(settings, DUAL_STACK)? })
    }

    /// Fails if a variant is asked for. As in AWS's SDKs, a custom endpoint has none.
    pub(crate) fn check_plain(self) -> Result<(), Error> {
        if !self.is_fips && !self.is_dual_stack {
            return Ok(());
        }
        let variable = if self.is_fips { FIPS } else { DUAL_STACK };
        let message = format!("{variable} asks for an endpoint of AWS, but AWS_ENDPOINT_URL names a custom endpoint");
        Err(unusable(message).advise("set that variable to false to use the custom endpoint, or unset the endpoint"))
    }

    /// The host of the service `s3` or `sts`.
    pub(crate) fn host(self, service: &str, region: &str) -> Result<String, Error> {
        let is_china = region.starts_with("cn-");
        if self.is_fips && is_china {
            return Err(unusable(format!("{FIPS} is true, but the region {region} has no FIPS endpoints")));
        }

        let fips = if self.is_fips { "-fips" } else { "" };
        let domain = if is_china { "amazonaws.com.cn" } else { "amazonaws.com" };
        Ok(match (service, self.is_dual_stack) {
            ("s3", true) => format!("s3{fips}.dualstack.{region}.{domain}"),
            (_, true) if is_china => format!("{service}.{region}.api.amazonwebservices.com.cn"),
            (_, true) => format!("{service}{fips}.{region}.api.aws"),
            // In GovCloud, the usual endpoint of STS is the one for FIPS.
            ("sts", false) if region.starts_with("us-gov-") => format!("sts.{region}.{domain}"),
            (_, false) => format!("{service}{fips}.{region}.{domain}"),
        })
    }
}

/// Reads a variable, or else the profile's setting of the same name. A typo must not turn FIPS off.
fn switch(settings: &Settings, variable: &str) -> Result<bool, Error> {
    let setting = variable.trim_start_matches("AWS_").to_ascii_lowercase();
    let word = settings.get(&[variable], &setting).unwrap_or("false").to_ascii_lowercase();
    word.parse().map_err(|_| unusable(format!("{variable} ({setting}) must be true or false")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(variables: &str) -> Result<String, Error> {
        let settings = Settings::of(variables)?;
        Ok(format!("{} {}", settings.locate("b")?.base_url().authority(), settings.endpoint("sts")?.authority()))
    }

    #[test]
    fn the_bucket_and_sts_have_the_hosts_for_fips_and_ipv6_that_the_sdks_use() {
        for (region, fips, dual_stack, expected) in [
            ("us-east-2", "false", "", "b.s3.us-east-2.amazonaws.com sts.us-east-2.amazonaws.com"),
            ("us-east-2", "TRUE", "", "b.s3-fips.us-east-2.amazonaws.com sts-fips.us-east-2.amazonaws.com"),
            ("us-east-2", "", "true", "b.s3.dualstack.us-east-2.amazonaws.com sts.us-east-2.api.aws"),
            ("us-east-2", "true", "true", "b.s3-fips.dualstack.us-east-2.amazonaws.com sts-fips.us-east-2.api.aws"),
            ("us-gov-west-1", "true", "", "b.s3-fips.us-gov-west-1.amazonaws.com sts.us-gov-west-1.amazonaws.com"),
            ("cn-n", "", "true", "b.s3.dualstack.cn-n.amazonaws.com.cn sts.cn-n.api.amazonwebservices.com.cn"),
        ] {
            assert_eq!(
                hosts(&format!("AWS_REGION={region} {FIPS}={fips} {DUAL_STACK}={dual_stack}")).unwrap(),
                expected
            );
        }

        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "[default]\nuse_fips_endpoint = true\nuse_dualstack_endpoint = true").unwrap();
        let hosts = hosts(&format!("AWS_CONFIG_FILE={} {DUAL_STACK}=false", file.path().display()));
        assert_eq!(hosts.unwrap(), "b.s3-fips.us-east-1.amazonaws.com sts-fips.us-east-1.amazonaws.com");
    }

    #[test]
    fn a_variant_that_cannot_be_honoured_is_refused() {
        for variables in [
            "AWS_USE_FIPS_ENDPOINT=yes",
            "AWS_USE_FIPS_ENDPOINT=true AWS_REGION=cn-north-1",
            "AWS_USE_FIPS_ENDPOINT=true AWS_ENDPOINT_URL=https://store",
            "AWS_USE_DUALSTACK_ENDPOINT=true AWS_ENDPOINT_URL_STS=https://roles",
        ] {
            let error = hosts(variables).unwrap_err().to_string();
            assert!(error.starts_with(variables.split_once('=').unwrap().0), "{error}");
        }
    }
}
