//! The cluster of a script, and the directives that control its nodes.

use crate::OUTBOARD;
use crate::fault::Fault;
use crate::words::Word;
use outboard_test_engines::add_compiled;
use outboard_tests::Cluster;

const ROLES: [&str; 3] = ["leader", "follower", "other"];

#[derive(Default)]
pub(crate) struct Nodes {
    cluster: Option<Cluster>,
    /// The node that led when a role was first used.
    leader: Option<usize>,
    /// The engines that the script has named. Every cluster gets them compiled.
    engines: Vec<Vec<u8>>,
}

impl Nodes {
    pub(crate) fn cluster(&self) -> Result<&Cluster, Fault> {
        self.cluster.as_ref().ok_or_else(no_cluster)
    }

    /// Returns the number of a node that is given by its name or its role.
    pub(crate) fn number(&mut self, node: &str) -> Result<usize, Fault> {
        let cluster = self.cluster.as_ref().ok_or_else(no_cluster)?;
        let count = cluster.all().len();
        if let Some(offset) = ROLES.iter().take(count).position(|role| *role == node) {
            let leader = *self.leader.get_or_insert_with(|| cluster.leader());
            return Ok((leader - 1 + offset) % count + 1);
        }
        let found = cluster.all().into_iter().find(|n| format!("n{n}") == node);
        found.ok_or_else(|| Fault::invalid(format!("there is no node {node}")))
    }

    /// Spares the nodes of this and of later clusters the compiling of an engine.
    pub(crate) fn add_engine(&mut self, component: Vec<u8>) {
        if let Some(cluster) = &self.cluster {
            give_compiled(cluster, &component);
        }
        if !self.engines.contains(&component) {
            self.engines.push(component);
        }
    }

    /// Carries out a directive. The session has handled those that are not about nodes.
    pub(crate) fn run(&mut self, directive: &str, arguments: &[Word]) -> Result<(), Fault> {
        match (directive, arguments) {
            ("create", [count, flags @ ..]) => self.create(count, flags)?,
            ("cluster", [count, flags @ ..]) => {
                self.create(count, flags)?;
                self.cluster = self.cluster.take().map(Cluster::started);
            }
            ("flags", [_, ..]) => {
                let cluster = self.cluster.take().ok_or_else(no_cluster)?;
                self.cluster = Some(cluster.with_arguments(arguments.iter().map(Word::text)));
            }
            ("env", [node, variables @ ..]) => {
                let variables: Vec<_> = variables.iter().map(Word::assignment).collect::<Result<_, _>>()?;
                self.each(std::slice::from_ref(node), |cluster, n| cluster.set_environment(n, variables.clone()))?;
            }
            ("no-redis", [_, ..]) => self.each(arguments, |cluster, n| cluster.set_redis(n, None))?,
            ("start", [all]) if all.is("all") => self.cluster_mut()?.start_all(),
            ("kill", [all]) if all.is("all") => self.cluster_mut()?.kill_all(),
            ("start", [_, ..]) => self.each(arguments, Cluster::start_node)?,
            ("kill", [_, ..]) => self.each(arguments, Cluster::kill)?,
            ("restart", [_, ..]) => {
                self.run("kill", arguments)?;
                self.run("start", arguments)?;
            }
            ("stop", [_, ..]) => self.each(arguments, |cluster, n| {
                assert_eq!(cluster.terminate(n), Some(0), "the exit code of n{n}");
            })?,
            ("freeze", [_, ..]) => self.each(arguments, |cluster, n| cluster.freeze(n))?,
            ("thaw", [_, ..]) => self.each(arguments, |cluster, n| cluster.thaw(n))?,
            ("hangup", [_, ..]) => self.each(arguments, |cluster, n| cluster.hang_up(n))?,
            ("transfer", [_]) => self.each(arguments, |cluster, n| cluster.make_leader(n))?,
            ("form", []) => self.cluster = Some(self.cluster.take().ok_or_else(no_cluster)?.started()),
            ("settle", []) => drop(self.cluster()?.settled()),
            ("catch-up", []) => drop(self.cluster()?.caught_up()),
            ("roles", []) => self.leader = Some(self.cluster()?.leader()),
            _ => return Err(Fault::invalid(format!("there is no directive `{directive}` with such arguments"))),
        }
        Ok(())
    }

    fn create(&mut self, count: &Word, flags: &[Word]) -> Result<(), Fault> {
        let count = count.text().parse().map_err(|_| Fault::usage("cluster COUNT FLAGS…"))?;
        self.cluster = None;
        self.leader = None;
        let cluster = Cluster::create(OUTBOARD, count).with_redis().with_arguments(flags.iter().map(Word::text));
        for component in &self.engines {
            give_compiled(&cluster, component);
        }
        self.cluster = Some(cluster);
        Ok(())
    }

    fn each(&mut self, nodes: &[Word], action: impl Fn(&mut Cluster, usize)) -> Result<(), Fault> {
        let numbers = match nodes {
            [all] if all.is("all") => self.cluster()?.all(),
            _ => nodes.iter().map(|node| self.number(&node.text())).collect::<Result<_, _>>()?,
        };
        for n in numbers {
            action(self.cluster_mut()?, n);
        }
        Ok(())
    }

    fn cluster_mut(&mut self) -> Result<&mut Cluster, Fault> {
        self.cluster.as_mut().ok_or_else(no_cluster)
    }
}

fn give_compiled(cluster: &Cluster, component: &[u8]) {
    for n in cluster.all() {
        add_compiled(cluster.dir(n), component);
    }
}

fn no_cluster() -> Fault {
    Fault::invalid("this needs a line `cluster` or `create` above it")
}
