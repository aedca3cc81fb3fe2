//! Compiles the engine that an author is working on.
//!
//! Most of an extension is its base, so an edit changes few of its functions. The machine code of
//! each function is kept in a file, under a hash of the function and of the compiler's settings.
//! The result is the code that a node would compile. For a quick build, it also has the position of
//! each instruction, which the source lines of a backtrace need and a node has no memory for.
//!
//! The file has the form of those in the [`Cache`](crate::cache::Cache), and deserves the same
//! trust. Its content is a packed list of hashes, each followed by its machine code.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use wasmtime::component::Component;
use wasmtime::{CacheStore, Engine};

use crate::admit::text;
use crate::contract::{pack, unpack};
use crate::{cache, compile, config};

/// Compiles components for an author.
pub(crate) struct Recompiler {
    /// The file with the functions of the last component, if they are kept.
    pub(crate) functions: Option<PathBuf>,
}

impl Recompiler {
    /// Compiles a component for `engine`. Returns the reason if that is not possible.
    pub(crate) fn compile(&self, engine: &Engine, bytes: &[u8], has_sources: bool) -> Result<Component, String> {
        if self.functions.is_none() && !has_sources {
            return compile::compile_here(engine, bytes);
        }
        let mut config = config::config().map_err(|error| text(&error))?;
        config.generate_address_map(has_sources);
        let key = cache::functions_key(engine);
        let functions = self.functions.as_deref().map(|file| (file, Arc::new(Functions::load(file, &key))));
        if let Some((_, functions)) = &functions {
            config.enable_incremental_compilation(functions.clone()).map_err(|error| text(&error))?;
        }
        let compiler = Engine::new(&config).map_err(|error| text(&error))?;
        let compiled = cache::compile_for(engine, &compiler, bytes)?;
        if let Some((file, functions)) = functions
            && let Err(error) = functions.save(file, &key)
        {
            tracing::warn!(file = %file.display(), %error, "the compiled functions could not be saved");
        }
        Ok(compiled)
    }
}

/// The machine code of functions, by their hashes.
#[derive(Debug, Default)]
struct Functions {
    earlier: HashMap<Vec<u8>, Arc<[u8]>>,
    /// Those of the new component. Only these are saved, so the file does not grow.
    used: Mutex<BTreeMap<Vec<u8>, Arc<[u8]>>>,
}

impl Functions {
    /// Without a valid file, all functions are compiled.
    fn load(file: &Path, key: &[u8; 32]) -> Functions {
        let Ok(Some(packed)) = cache::read(file, key, None) else { return Functions::default() };
        let parts = unpack(&packed).unwrap_or_default();
        let earlier = parts.as_chunks().0.iter().map(|[hash, code]| (hash.to_vec(), Arc::from(*code))).collect();
        Functions { earlier, used: Mutex::default() }
    }

    fn save(&self, file: &Path, key: &[u8; 32]) -> std::io::Result<()> {
        let mut packed = Vec::new();
        for (hash, code) in self.used.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            pack(hash, &mut packed);
            pack(code, &mut packed);
        }
        cache::write(file, key, &packed)
    }

    fn keep(&self, hash: &[u8], code: Arc<[u8]>) {
        self.used.lock().unwrap_or_else(PoisonError::into_inner).insert(hash.to_vec(), code);
    }
}

impl CacheStore for Functions {
    fn get(&self, hash: &[u8]) -> Option<Cow<'_, [u8]>> {
        let code = self.earlier.get(hash)?;
        self.keep(hash, code.clone());
        Some(Cow::Borrowed(code))
    }

    fn insert(&self, hash: &[u8], code: Vec<u8>) -> bool {
        self.keep(hash, code.into());
        true
    }
}
