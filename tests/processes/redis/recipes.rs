//! Turns the manual's recipes for client libraries into running programs. A recipe is the code
//! below a heading, and only its addresses are replaced.

use super::finding::{wait_for_master, wait_for_members, without};
use super::installation;
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Running, free_addresses, read, utf8, write_file};
use std::net::SocketAddr;
use std::path::Path;

const PAGE: &str = "host/docs/using/redis-clients.md";

/// A recipe, and the program in `tests/clients/` that uses it.
pub(super) struct Recipe {
    pub(super) heading: &'static str,
    pub(super) language: Language,
    pub(super) program: &'static str,
}

/// Determines how the program gets the result of the recipe.
pub(super) enum Language {
    Python,
    /// Has the variables to export.
    Node(&'static str),
    Go,
    Ruby,
    Php,
    /// An entry of a PHP array.
    LaravelConfig,
}

/// Creates three nodes whose Redis addresses differ only in the host, as in the recipes.
pub(super) fn create_cluster(program: &str) -> Cluster {
    let mut cluster = Cluster::create(program, 3).with_engine("redis");
    let port = free_addresses(1)[0].port();
    for host in 1..=3 {
        cluster.set_redis(host.into(), Some(SocketAddr::from(([127, 0, 0, host], port))));
    }
    cluster
}

pub(super) fn start_cluster(arguments: &[&str]) -> Cluster {
    let cluster = create_cluster(OUTBOARD).with_arguments(arguments).started();
    wait_until_ready(&cluster);
    cluster
}

/// Waits until all nodes serve clients and name the same master, and returns the master.
pub(super) fn wait_until_ready(cluster: &Cluster) -> usize {
    for n in cluster.all() {
        cluster.redis_client(n);
    }
    wait_for_members(cluster, &cluster.all());
    wait_for_master(cluster, &cluster.all())
}

impl Recipe {
    /// Starts the program, with node `first` as the first address of the recipe. `name` must be
    /// unique in the cluster, because it names the program's file and keys.
    pub(super) fn spawn(&self, cluster: &Cluster, first: usize, name: &str) -> Running {
        let others = without(cluster, first);
        self.spawn_at(cluster.folder(), [first, others[0], others[1]].map(|n| cluster.redis(n)), name)
    }

    /// Like [`Recipe::spawn`], for any three addresses with the same port. The file is in `folder`.
    pub(super) fn spawn_at(&self, folder: &Path, addresses: [SocketAddr; 3], name: &str) -> Running {
        let code = self.code(addresses);
        let save = |extension: &str, source: String| {
            let file = folder.join(name).with_extension(extension);
            write_file(&file, source);
            file
        };
        let (client, file) = match self.language {
            Language::Python => (installation::python(), save("py", code)),
            Language::Ruby => (installation::ruby(), save("rb", code)),
            Language::Php => (installation::php(), save("php", format!("<?php\n{code}return $client;"))),
            Language::LaravelConfig => (installation::laravel(), save("php", format!("<?php\nreturn [{code}];"))),
            Language::Node(exports) => {
                let (node, link) = (installation::node(), folder.join("node_modules"));
                if !link.exists() {
                    std::os::unix::fs::symlink(node.folder.join("node_modules"), link).expect("a link can be created");
                }
                (node, save("mjs", format!("{code}export {{ {exports} }};")))
            }
            Language::Go => {
                // Debian's go-redis 5 lacks this option, which only later versions need.
                let code: String = code.split_inclusive('\n').filter(|line| !line.starts_with("\tDialer:")).collect();
                let header = r#"package main; import ("time"; "gopkg.in/redis.v5")"#;
                let file = save("go", format!("{header}\nfunc init() {{\n{code}recipeClient = client\n}}"));
                return Program::new(installation::go(self.program, &file), folder).spawn([name]);
            }
        };
        let program = client.folder.join(self.program);
        // With this flag, Python caches the libraries' bytecode regardless of the environment.
        let flag = matches!(self.language, Language::Python).then_some("-E");
        Program::new(client.program, folder).spawn(flag.into_iter().chain([utf8(&program), utf8(&file), name]))
    }

    /// Returns all code blocks below the heading, with these addresses.
    fn code(&self, addresses: [SocketAddr; 3]) -> String {
        let (page, heading) = (read(PAGE), format!("# {}\n", self.heading));
        let section = page.split("\n##").find(|section| section.starts_with(&heading));
        let section = section.unwrap_or_else(|| panic!("{PAGE} has no heading {:?}", self.heading));
        let blocks = section.split("```").skip(1).step_by(2);
        let code: String = blocks.map(|block| block.split_once('\n').expect("a block has lines").1).collect();
        let mut code = code.replace("6379", &addresses[0].port().to_string());
        for (host, address) in ["db1", "db2", "db3"].into_iter().zip(addresses) {
            assert!(code.contains(host), "the recipe {:?} lacks {host}", self.heading);
            code = code.replace(host, &address.ip().to_string());
        }
        code
    }
}
