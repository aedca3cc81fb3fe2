//! A running cluster gets a new certificate authority.

use crate::OUTBOARD;
use outboard_client::{Client, Context, Options};
use outboard_identity::{Authority, Credentials};
use outboard_tests::{Cluster, Writer, runtime, wait_for};
use std::path::Path;

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[test]
fn a_leaked_key_is_useless_after_the_authority_was_replaced_and_no_write_fails_meanwhile() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let admin = text(cluster.context());
    let new_ca = text(&cluster.folder().join("new-ca"));
    cluster.run(["cluster", "authority", "create", &admin, "--out", &new_ca]).ok();
    let new = Authority::load(Path::new(&new_ca)).expect("the authority was created");
    let take = |cluster: &Cluster, step: &str, target: &str| {
        cluster.run(["cluster", "authority", step, target, "--ca", &new_ca])
    };

    // The thief poses as the admin, and accepts the certificates of both authorities.
    let leaked = Authority::load(&cluster.dir(1).join("ca")).expect("a voter has the key");
    let forged = leaked.issue_client("admin").expect("credentials");
    let both = [leaked.certificate_pem(), new.certificate_pem()].concat();
    let forged = Credentials::from_pem(forged.certificate_pem(), forged.key_pem(), &both).expect("credentials");
    let thief = cluster.folder().join("thief.toml");
    Context::new(cluster.client_context().endpoints, forged).save(&thief).expect("the file can be written");
    let steal = |cluster: &Cluster| cluster.program().run(["-c", &text(&thief), "token", "list"]);
    steal(&cluster).ok();

    let old_ca = text(&cluster.dir(1).join("ca"));
    let with_old = cluster.run(["cluster", "authority", "trust", &admin, "--ca", &old_ca]);
    with_old.assert_exit(4).assert_stderr(["already uses"]);

    for (step, too_early) in [("trust", Some("switch")), ("switch", Some("finish")), ("finish", None)] {
        if let Some(later) = too_early {
            take(&cluster, later, &admin).assert_exit(4).assert_stderr(["nothing was changed", step]);
        }
        let writer = Writer::start(&cluster);
        // The operator forgets the last step on n3.
        for n in cluster.all().into_iter().filter(|n| (step, *n) != ("finish", 3)) {
            writer.wait_for_more(20);
            cluster.terminate(n);
            take(&cluster, step, &text(cluster.dir(n))).ok();
            cluster.start_node(n);
            wait_for("a healthy cluster", || (cluster.run(["status"]).code == Some(0)).then_some(()));
        }
        writer.finish_without_errors();
        take(&cluster, step, &admin).ok();
    }
    assert!(cluster.all().iter().all(|n| !Authority::is_kept_in(&cluster.dir(*n).join("ca"))));

    new.save(&cluster.dir(1).join("ca")).expect("the files can be written");
    for n in [1, 2] {
        cluster.terminate(n);
        cluster.start_node(n);
        cluster.settled();
    }
    wait_for("n2 to fetch the key", || Authority::is_kept_in(&cluster.dir(2).join("ca")).then_some(()));
    let token = cluster.run(["token", "create", "--client", "reader"]).ok().text().to_owned();
    cluster.program().run(["join", &cluster.address(2).to_string(), &token, "-c", "reader"]).ok();

    // The thief still reaches n3, which has neither the new key nor a certificate to give away.
    let context = Context::load_file(&thief).expect("the file can be read");
    let context = Context { endpoints: vec![cluster.address(3).to_string()], ..context };
    let renewed = runtime().block_on(async {
        let options = Options { pinned: true, ..cluster.client_options() };
        Client::new(&context, options).expect("the context is valid").renew().await
    });
    let refusal = renewed.expect_err("n3 refuses").to_string();
    assert!(refusal.contains("two certificate authorities"), "{refusal}");
    assert!(!Authority::is_kept_in(&cluster.dir(3).join("ca")));
    cluster.terminate(3);
    take(&cluster, "finish", &text(cluster.dir(3))).ok();
    cluster.start_node(3);
    cluster.settled();
    steal(&cluster).assert_exit(6).assert_stderr(["authority was replaced"]);
}
