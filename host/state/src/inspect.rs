//! Inspects an engine component without a running node, for the command line.

use outboard_sandbox::{Applier, Component, FunctionFuel, Limits, Offer, Profiler, Sandbox, SandboxError};
use outboard_store::{MemoryStore, Store, Transaction};
use outboard_wire::command::{Digest, EngineRecord};
use outboard_wire::manifest::ModuleSpec;
use outboard_wire::modules::ModuleReport;
use std::path::Path;
use std::sync::Arc;

/// The generation of the tables of a new cluster.
pub(crate) const FIRST_GENERATION: u32 = 1;

/// The description of a component that has passed every check that a node makes.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// Digest, name, version and table layout.
    pub record: EngineRecord,
    /// Name and summary of every command, and whether it writes.
    pub commands: Vec<(String, String, bool)>,
    /// The modules.
    pub modules: Vec<ModuleSpec>,
}

/// Checks a component as a node does, opens it on empty tables as a new cluster does, and returns
/// its description. The error is the text of the refusal.
pub fn inspect(component: &[u8]) -> Result<Inspection, String> {
    let engine = AdmittedEngine::admit(component)?;
    engine.open_on_empty_tables()?;
    Ok(engine.inspection())
}

/// An engine that a node would accept. It was not opened: an engine that only ever follows another
/// one may need records for that.
pub struct AdmittedEngine {
    pub(crate) sandbox: Sandbox,
    pub(crate) component: Arc<Component>,
}

impl AdmittedEngine {
    /// Checks a component as a node does when it is pushed. The error is the text of the refusal.
    pub fn admit(component: &[u8]) -> Result<AdmittedEngine, String> {
        AdmittedEngine::admit_in(Sandbox::new(Limits::default(), None).map(|it| it.for_author(None)), component)
    }

    /// Like [`AdmittedEngine::admit`], but compiles the component only if the directory `cache`
    /// lacks it. The directory holds machine code, so only this user may be able to write to it.
    /// So does a file beside it, from which the functions of the previous component are reused.
    pub fn admit_cached(component: &[u8], cache: &Path) -> Result<AdmittedEngine, String> {
        let sandbox = Sandbox::new(Limits::default(), Some(cache.to_owned()));
        AdmittedEngine::admit_in(sandbox.map(|it| it.for_author(Some(cache.with_extension("functions")))), component)
    }

    /// Like [`AdmittedEngine::admit`], but another process compiles the component, as with
    /// a node's setting `compiles_apart`. It leaves its result in the directory `scratch`.
    pub fn admit_apart(component: &[u8], scratch: &Path) -> Result<AdmittedEngine, String> {
        let sandbox = Sandbox::new(Limits::default(), Some(scratch.join("compiled")));
        AdmittedEngine::admit_in(sandbox.map(Sandbox::compile_apart), component)
    }

    fn admit_in(sandbox: Result<Sandbox, SandboxError>, component: &[u8]) -> Result<AdmittedEngine, String> {
        let sandbox = sandbox.map_err(|error| error.to_string())?;
        let component = sandbox.admit(component).map_err(|refusal| refusal.to_string())?;
        Ok(AdmittedEngine { sandbox, component })
    }

    /// Lets the nodes of this process copy the compiled engine, if it was saved in a directory.
    pub fn offer_compiled(&self) -> Option<Offer> {
        self.sandbox.offer_compiled(self.component.digest())
    }

    /// Deletes all other files from the directory in which the compiled engine was saved.
    pub fn delete_other_compiled(&self) {
        self.sandbox.retain_compiled(&[self.component.digest()]);
    }

    /// The description of the engine.
    pub fn inspection(&self) -> Inspection {
        let commands = self.component.manifest().listed_commands();
        let commands = commands.map(|c| (c.name.clone(), c.summary.clone(), c.writes)).collect();
        Inspection { record: record(&self.component), commands, modules: self.component.manifest().modules.clone() }
    }

    /// The functions that have used the fuel of a profile of this engine.
    pub fn functions(&self, profile: &Profiler) -> Vec<FunctionFuel> {
        profile.functions(&self.component)
    }

    /// The keys among the words of a command. `None` if the engine cannot tell them.
    pub fn keys_of<'a, W: AsRef<[u8]>>(&self, words: &'a [W]) -> Option<Vec<&'a W>> {
        let spec = self.component.find(words)?;
        outboard_wire::permission::key_rules(spec).find(words)
    }

    /// The description of the engine's tables.
    pub fn tables(&self) -> &outboard_tables::Description {
        self.component.tables()
    }

    /// The same, with the forms of keys that the engine reads among those of a cluster.
    pub fn tables_for(&self, cluster: ModuleReport) -> Result<outboard_tables::Description, String> {
        let form = |(name, encoding, hash)| outboard_tables::KeyForm { name, encoding, hash };
        let forms = Vec::from_iter(cluster.key_forms.into_iter().map(form));
        crate::key_types::completed(self.tables(), (&self.sandbox, &self.component), &forms).map_err(|halt| halt.reason)
    }

    /// The commands that the engine can run as timers.
    pub fn timer_commands(&self) -> outboard_wire::table_change::TimerCommands {
        crate::stranded::timer_commands(&self.component)
    }

    /// Calls the engine's `open` on empty tables, with the fuel and the memory that a node gives
    /// it. The error says how it failed, and has the message of its panic.
    pub fn open_on_empty_tables(&self) -> Result<(), String> {
        let mut applier = Applier::new(&self.sandbox, self.component.clone(), FIRST_GENERATION);
        let mut empty = Transaction::new(MemoryStore::new().view());
        let opened = applier.open_now(&mut empty).map_err(|fault| fault.to_string())?;
        opened.map_err(|failure| format!("`open` fails on empty tables: {}", applier.describe_open(failure)))
    }
}

/// The record that describes a component in the control state.
pub fn record(component: &Component) -> EngineRecord {
    let manifest = component.manifest();
    EngineRecord {
        digest: Digest(component.digest().0),
        name: manifest.name.clone(),
        version: manifest.version.clone(),
        layout: manifest.layout.clone(),
        reads: manifest.reads.clone(),
        converts: manifest.converts.clone(),
        publishes: manifest.publishes.clone(),
        bytes: component.bytes_len() as u64,
    }
}
