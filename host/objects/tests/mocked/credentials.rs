//! The sources of credentials, their order, and the recovery from stale keys.

use crate::mock::{Answer, Mock, PATIENCE, Request, accept, assert_says, refusal};
use outboard_objects::{Bucket, Error, ErrorKind, Store};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const USE_INSTANCE: (&str, &str) = ("AWS_EC2_METADATA_DISABLED", "false");

fn keys(id: &str) -> String {
    format!("aws_access_key_id = {id}\naws_secret_access_key = hush\n")
}

/// The document of an endpoint or a process, which differ in the name of the token.
fn json(id: &str, token_name: &str) -> String {
    let keys = format!(r#""AccessKeyId": "{id}", "SecretAccessKey": "hush", "{token_name}": "hush-token""#);
    format!(r#"{{"Version": 1, {keys}, "Expiration": "2999-01-01T00:00:00+00:00"}}"#)
}

/// STS. The ID of a role's key is `SIGNER.ROLE`, so it shows the whole chain.
fn sts(request: &Request) -> Answer {
    let field = |name| request.body.split('&').find_map(|pair| pair.strip_prefix(name)).unwrap();
    let signer = request.header("authorization").map_or("web", |value| value.split(['=', '/']).nth(1).unwrap());
    let [action, role] = ["Action=", "RoleArn="].map(field);
    if role == "forbidden" {
        return refusal(403, "AccessDenied", &request.head);
    }
    let keys = format!(
        "<Credentials><AccessKeyId>{signer}.{role}</AccessKeyId><SecretAccessKey>hush</SecretAccessKey>\
         <SessionToken>hush-token</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials>"
    );
    (200, format!("<{action}Response><{action}Result>{keys}</{action}Result></{action}Response>"))
}

/// STS, the endpoint of a container, and the metadata service of an instance.
fn services(request: &Request) -> Answer {
    let has_session = request.header("x-aws-ec2-metadata-token") == Some("hush-session");
    let has_lifetime = request.header("x-aws-ec2-metadata-token-ttl-seconds").is_some();
    match request.head.split(" HTTP").next().unwrap() {
        "POST /" => sts(request),
        "GET /" => match request.header("authorization").unwrap_or("for-container").strip_prefix("for-") {
            Some(id) => (200, json(id, "Token")),
            None => (401, request.head.clone()),
        },
        "PUT /latest/api/token" if has_lifetime => (200, "hush-session".into()),
        "GET /latest/meta-data/iam/security-credentials/" if has_session => (200, "node\n".into()),
        "GET /latest/meta-data/iam/security-credentials/node" if has_session => (200, json("instance", "Token")),
        _ => (404, String::new()),
    }
}

fn key_of(request: &Request) -> Option<String> {
    Some(request.query("X-Amz-Credential")?.split('/').next()?.to_owned())
}

/// A home directory, the services, and a store that refuses the keys `stale` and `reader`.
struct Site {
    home: tempfile::TempDir,
    services: Mock,
    store: Mock,
    patience: Duration,
}

impl Site {
    fn new() -> Site {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join(".aws")).unwrap();
        let store = Mock::start(|request| match key_of(request).as_deref() {
            Some("stale") => refusal(400, "ExpiredToken", ""),
            Some("reader") => refusal(403, "AccessDenied", ""),
            _ => accept(request),
        });
        Site { home, services: Mock::start(services), store, patience: PATIENCE }
    }

    /// Writes a file in `~/.aws`, and returns its path.
    fn write(&self, name: &str, text: &str) -> String {
        let path = self.home.path().join(".aws").join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    fn open(&self, changes: &[(&str, &str)]) -> Result<Bucket, Error> {
        let usual = [
            ("AWS_ACCESS_KEY_ID", ""),
            ("AWS_SECRET_ACCESS_KEY", ""),
            ("HOME", self.home.path().to_str().unwrap()),
            ("AWS_ENDPOINT_URL_STS", &self.services.url),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &self.services.url),
        ];
        self.store.open(self.patience, &[&usual, changes].concat())
    }

    /// Writes an object, and returns the ID of the key that has signed the request.
    fn key(&self, bucket: &Bucket) -> Result<String, Error> {
        bucket.put("a", b"")?;
        Ok(key_of(&self.store.take().pop().unwrap()).unwrap())
    }

    /// The key of a new client with this default profile.
    fn key_with(&self, profile: &str, changes: &[(&str, &str)]) -> Result<String, Error> {
        self.write("config", &format!("[default]\n{profile}"));
        self.key(&self.open(changes)?)
    }
}

#[test]
fn each_source_overrides_the_later_ones() {
    let site = Site::new();
    let mut variables = vec![USE_INSTANCE];
    assert_eq!(site.key_with("", &variables).unwrap(), "instance");
    variables.push((FULL_URI, &site.services.url));
    assert_eq!(site.key_with("", &variables).unwrap(), "container");
    let mut profile = format!("credential_process = cat '{}'\n", site.write("a b", &json("process", "SessionToken")));
    assert_eq!(site.key_with(&profile, &variables).unwrap(), "process");
    profile += &keys("file");
    assert_eq!(site.key_with(&profile, &variables).unwrap(), "file");
    profile += "role_arn = a\nsource_profile = default";
    assert_eq!(site.key_with(&profile, &variables).unwrap(), "file.a");
    let token = site.write("token", "hush");
    variables.extend([("AWS_WEB_IDENTITY_TOKEN_FILE", &*token), ("AWS_ROLE_ARN", "b")]);
    assert_eq!(site.key_with(&profile, &variables).unwrap(), "web.b");
    variables.extend([("AWS_ACCESS_KEY_ID", "variable"), ("AWS_SECRET_ACCESS_KEY", "hush")]);
    assert_eq!(site.key_with(&profile, &variables).unwrap(), "variable");
}

#[test]
fn the_instance_is_asked_only_if_a_setting_says_so() {
    let site = Site::new();
    let role = "role_arn = a\ncredential_source = Ec2InstanceMetadata";
    for (profile, disabled) in [("", ""), ("", "true"), (role, "True")] {
        let error = site.key_with(profile, &[("AWS_EC2_METADATA_DISABLED", disabled)]).unwrap_err();
        assert_says(&error, "AWS_EC2_METADATA_DISABLED=false");
    }
    assert!(site.services.take().is_empty());
    assert_eq!(site.key_with(role, &[]).unwrap(), "instance.a");
}

#[test]
fn a_role_is_assumed_with_any_source() {
    let site = Site::new();
    let web = format!("web_identity_token_file = {}", site.write("token", "hush"));
    let process = format!("credential_process = cat {}", site.write("out", &json("process", "SessionToken")));
    for (source, expected) in [
        ("credential_source = EcsContainer", "container.a"),
        (&web, "web.a"),
        (&format!("source_profile = p\n[profile p]\nrole_arn = b\n{web}"), "web.b.a"),
        (&format!("source_profile = p\n[profile p]\n{process}"), "process.a"),
        // The keys of a source profile override its role.
        (&format!("source_profile = p\n[profile p]\nrole_arn = b\nsource_profile = p\n{}", keys("file")), "file.a"),
    ] {
        let key = site.key_with(&format!("role_arn = a\n{source}"), &[(FULL_URI, &site.services.url)]);
        assert_eq!(key.unwrap(), expected);
    }
    let variables = [("AWS_ACCESS_KEY_ID", "variable"), ("AWS_SECRET_ACCESS_KEY", "hush")];
    assert_eq!(site.key_with("role_arn = a\ncredential_source = Environment", &variables).unwrap(), "variable.a");
}

#[test]
fn a_token_that_sts_cannot_verify_is_sent_again() {
    let mut site = Site::new();
    let profile = format!("role_arn = a\nweb_identity_token_file = {}", site.write("token", "hush"));
    let unverified = || refusal(400, "InvalidIdentityToken", "no key of the provider");
    let requests = AtomicUsize::new(0);
    site.services = Mock::start(
        move |request| if requests.fetch_add(1, Ordering::Relaxed) < 2 { unverified() } else { sts(request) },
    );
    assert_eq!(site.key_with(&profile, &[]).unwrap(), "web.a");

    site.services = Mock::start(move |_| unverified());
    site.patience = Duration::ZERO;
    assert_says(&site.key_with(&profile, &[]).unwrap_err(), "OIDC provider");
}

#[test]
fn each_role_of_a_chain_has_its_own_options() {
    let site = Site::new();
    site.write("credentials", &format!("[q]\n{}", keys("file")));
    let profiles = "role_arn = a\nsource_profile = p\nexternal_id = x&y\nrole_session_name = night\n\
                    duration_seconds = 900\n[profile p]\nrole_arn = b\nsource_profile = q";
    assert_eq!(site.key_with(profiles, &[]).unwrap(), "file.b.a");
    let [first, second] = site.services.take().try_into().unwrap();
    assert!(first.body.ends_with("RoleArn=b&RoleSessionName=outboard"), "{first:?}");
    assert!(second.body.ends_with("RoleSessionName=night&DurationSeconds=900&ExternalId=x%26y"), "{second:?}");
    assert_eq!(second.header("x-amz-security-token"), Some("hush-token"));
}

#[test]
fn an_unusable_profile_is_explained_and_no_later_source_replaces_it() {
    let site = Site::new();
    for (profile, text) in [
        ("role_arn=a\nsource_profile=p\n[profile p]\nrole_arn=b\nsource_profile=default", "default, p, default"),
        ("role_arn=a\nsource_profile=default", "cycle"),
        ("role_arn=a\nsource_profile=p", "profile \"p\""),
        ("role_arn=a", "exactly one"),
        ("role_arn=a\nsource_profile=p\ncredential_source=Environment", "exactly one"),
        ("role_arn=a\ncredential_source=Moon", "EcsContainer"),
        ("role_arn=a\ncredential_source=Environment", "AWS_ACCESS_KEY_ID"),
        ("role_arn=a\ncredential_source=EcsContainer", FULL_URI),
        ("role_arn=a\ncredential_source=Ec2InstanceMetadata\nduration_seconds=1h", "duration_seconds"),
        ("role_arn=forbidden\ncredential_source=Ec2InstanceMetadata", "trust policy"),
        ("web_identity_token_file=a", "role_arn"),
        ("role_arn=a\nsource_profile=p\nmfa_serial=1", "export-credentials"),
        ("sso_session=a", "export-credentials"),
        ("credential_process=echo hush; echo hush >&2; exit 3", "exit status: 3"),
        ("credential_process=echo hush", "JSON"),
        ("credential_process=yes hush", "too much"),
        (r#"credential_process=echo '{"Version": 2}'"#, "Version"),
        (r#"credential_process=echo '{"Version": 1, "SecretAccessKey": "hush"}'"#, "AccessKeyId"),
    ] {
        assert_says(&site.key_with(profile, &[USE_INSTANCE]).unwrap_err(), text);
    }
}

#[test]
fn a_hanging_process_is_ended_with_its_children() {
    let site = Site { patience: Duration::ZERO, ..Site::new() };
    let lock = site.write("lock", "");
    let error = site.key_with(&format!("credential_process = flock {lock} sleep 600; true"), &[]).unwrap_err();
    assert_says(&error, "has not finished");
    let status = std::process::Command::new("flock").args(["--wait", "60", &lock, "true"]).status();
    assert!(status.unwrap().success(), "a child still holds the lock");
}

#[test]
fn the_token_of_a_container_is_read_for_each_renewal() {
    let site = Site::new();
    let mut variables = vec![(FULL_URI, &*site.services.url), ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "for-fixed")];
    assert_eq!(site.key_with("", &variables).unwrap(), "fixed");
    let file = site.write("token", "");
    variables.push(("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &file));
    let bucket = site.open(&variables).unwrap();
    for (token, text) in [("hush", "401"), ("hush\nhush", "one line"), ("for-stale", "ExpiredToken")] {
        site.write("token", token);
        assert_says(&site.key(&bucket).unwrap_err(), text);
    }
    site.write("token", "for-pod\n");
    site.services.take();
    assert_eq!([site.key(&bucket).unwrap(), site.key(&bucket).unwrap()], ["pod"; 2]);
    assert_eq!(site.services.take().len(), 1);
}

#[test]
fn the_container_and_the_instance_are_never_asked_through_a_proxy() {
    let site = Site::new();
    for source in [USE_INSTANCE, (FULL_URI, &site.services.url)] {
        site.open(&[source, ("ALL_PROXY", &site.store.url)]).unwrap().put("a", b"").unwrap();
        let [_tunnel, put] = site.store.take().try_into().unwrap();
        assert_eq!(put.query("X-Amz-Security-Token").unwrap(), "hush-token");
    }
}

#[test]
fn one_bucket_recovers_from_a_missing_an_empty_and_a_stale_file() {
    for profile in ["default", "p"] {
        let site = Site::new();
        let bucket = site.open(&[("AWS_PROFILE", profile)]).unwrap();
        assert_eq!(site.key(&bucket).unwrap_err().kind(), ErrorKind::NoCredentials);
        site.write("credentials", "");
        assert_eq!(site.key(&bucket).unwrap_err().kind(), ErrorKind::NoCredentials);
        site.write("credentials", &format!("[{profile}]\nregion = late\n{}", keys("stale")));
        assert_eq!(site.key(&bucket).unwrap_err().kind(), ErrorKind::BadCredentials);
        assert!(site.store.take()[0].head.contains("%2Flate%2F"), "the other settings of a late profile apply too");
        site.write("credentials", &format!("[{profile}]\n{}", keys("fresh")));
        assert_eq!(site.key(&bucket).unwrap(), "fresh");
    }
}

#[test]
fn a_process_runs_again_after_a_failure_a_refusal_and_the_expiry() {
    let site = Site::new();
    site.write("config", &format!("[default]\ncredential_process = cat {}", site.write("out", "")));
    let bucket = site.open(&[]).unwrap();
    assert_says(&site.key(&bucket).unwrap_err(), "credential_process");
    // A failed renewal does not hide that a permission is missing.
    for output in [&json("reader", "SessionToken"), ""] {
        site.write("out", output);
        assert_eq!(site.key(&bucket).unwrap_err().kind(), ErrorKind::Denied);
    }
    for id in ["first", "second"] {
        site.write("out", &json(id, "SessionToken").replace("2999", "2001"));
        assert_eq!(site.key(&bucket).unwrap(), id);
    }
}
