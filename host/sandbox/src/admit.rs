//! Admission checks: a component must have an allowed size, import nothing but our interfaces,
//! export all required functions, and describe itself with a valid manifest that is always the
//! same.
//!
//! Every [`AdmissionError`] is shown to the author of the engine at `push`, so it says what is
//! wrong and what to do. The same bytes get the same result on every node with the same limits,
//! except for [`AdmissionError::Node`]. The tests are in `tests/sandbox/admission.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use outboard_tables::{Description, Trigger};
use outboard_wire::command::Conversion;
use wasmparser::{Parser, Payload};
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{self, ComponentExportIndex, ComponentNamedList, Instance, Lift, Linker, Lower};
use wasmtime::{Engine, OutOfMemory, Store};

use crate::cache::Cache;
use crate::compile::{NotCompiled, compile_apart, compile_here};
use crate::component::{Code, Component, Digest, Exceptions, Fate};
use crate::contract::buffer::{RunParams, RunResults};
use crate::contract::{
    CommandParams, CommandParamsV1, CommandParamsV2, CommandResults, Contract, ConvertParams, ConvertResults,
    DescribeParams, DescribeResults, DescribeResultsV1, DescribeResultsV2, DescribeResultsV3, ExceptionsParams,
    ExceptionsResults, OpenParams, OpenResults, PACKAGE, RecordsParams, RecordsResults, WitManifest,
};
use crate::contract::{HookExports, wanted_callers};
use crate::diagnosis::Sources;
use crate::exceeded;
use crate::host::Host;
use crate::installed;
use crate::instance;
use crate::limits::Limits;
use crate::manifest;
use crate::outcome::CallError;
use crate::reason::Reason;
use crate::recompile::Recompiler;
use outboard_wire::hooks::Hook;
use outboard_wire::manifest::Manifest;

/// The reason why a component is refused.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum AdmissionError {
    /// The component exceeds the size limit.
    #[error(
        "the component has {bytes} bytes, the limit is {max}; build it in release mode and strip debug information"
    )]
    TooLarge {
        /// Size of the component, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// The file is not WebAssembly.
    #[error("this is not a WebAssembly file; build for wasm32-unknown-unknown and push that .wasm file")]
    NotWasm,
    /// The file is a core module, which is what compilers produce.
    #[error(
        "this is a core WebAssembly module, not a component; use `outboard engine push`, which turns modules built \
         with the SDK into components"
    )]
    CoreModule,
    /// The file starts like a component, but is incomplete, damaged, or uses a disabled feature.
    #[error("this is not a valid component: {detail}; rebuild it and check it with `outboard engine inspect FILE`")]
    Invalid {
        /// The error of the compiler.
        detail: String,
    },
    /// The component has imports that engines must not have.
    #[error(
        "the component imports {}; an engine may import only {}; build it for wasm32-unknown-unknown, without WASI",
        names.join(", "),
        allowed_imports()
    )]
    ForbiddenImports {
        /// Names of these imports.
        names: Vec<String>,
    },
    /// The component uses another version of the interfaces.
    #[error(
        "the component imports {name}, but this node supports only {}; build it with the SDK of this node's version",
        allowed_imports()
    )]
    OtherContract {
        /// Name of the import.
        name: String,
    },
    /// An import has a known name, but other functions or types than the interface.
    #[error(
        "the imports of the component differ from wit/engine.wit: {detail}; build it with the SDK of this node's \
         version"
    )]
    WrongImport {
        /// Where they differ.
        detail: String,
    },
    /// A required export is missing, so the component is not an engine.
    #[error(
        "the component does not export {name}; an engine must have all exports of the world `engine` in wit/engine.wit, \
         and all functions of each interface that it exports"
    )]
    MissingExport {
        /// Name of the export.
        name: String,
    },
    /// An export has other types than the interface.
    #[error(
        "the type of the export {name} differs from wit/engine.wit: {detail}; build it with the SDK of this node's \
         version"
    )]
    WrongExport {
        /// Name of the export.
        name: String,
        /// How the types differ.
        detail: String,
    },
    /// The component can't be instantiated, or `describe` fails.
    #[error(
        "{what}: {detail}; an engine must be able to start and describe itself without tables and within its limits"
    )]
    Broken {
        /// The step that failed.
        what: &'static str,
        /// How it failed.
        detail: String,
    },
    /// `describe` does not always return the same manifest.
    #[error("`describe` returned two different manifests; it must be deterministic")]
    UnstableManifest,
    /// The manifest is invalid.
    #[error("the engine's manifest is invalid: {detail}; see `manifest` in wit/engine.wit")]
    Manifest {
        /// What is invalid.
        detail: String,
    },
    /// The compiled component is too large for the memory of this node.
    #[error(
        "the machine code of the component has {mib} MiB, and the memory budget of this node allows {mib_max} MiB; \
         make the engine smaller, or start the node with a larger --memory, remove the engine and push it again"
    )]
    MachineCode {
        /// Size of the machine code, in MiB.
        mib: u64,
        /// The limit, in MiB.
        mib_max: u64,
    },
    /// This machine could not check the component, which may be valid.
    #[error("this node could not check the component: {detail}; free memory on this machine and push again")]
    Node {
        /// The error.
        detail: String,
    },
}

/// The interfaces that an engine of the current contract can import, for messages.
fn allowed_imports() -> String {
    let contract = Contract::ALL[0];
    let mut names: Vec<String> = contract.imports().iter().map(|name| contract.interface(name)).collect();
    let last = names.pop().unwrap_or_default();
    format!("{} and {last}", names.join(", "))
}

/// Maximum size of a component that the node compiles itself if no other process can do it, in
/// bytes.
const COMPILED_HERE_BYTES_MAX: usize = 2 << 20;

/// Who compiles a component.
pub(crate) enum Compiler {
    /// This process.
    Here,
    /// A process of its own.
    Apart,
    /// This process, which is a tool of the engine's author.
    ForAuthor(Recompiler),
}

pub(crate) fn admit(
    engine: &Engine,
    linker: &Linker<Host>,
    limits: &Limits,
    cache: Option<&Cache>,
    compiler: &Compiler,
    bytes: &[u8],
) -> Result<Component, AdmissionError> {
    check_shape(bytes, limits)?;
    check_foreign_imports(bytes)?;
    let sources = Sources::of(bytes);
    let has_sources = sources.is_some();
    let compile = || match compiler {
        Compiler::ForAuthor(recompiler) => recompiler.compile(engine, bytes, has_sources),
        Compiler::Here | Compiler::Apart => compile_here(engine, bytes),
    };
    let compile = || compile().map_err(|detail| AdmissionError::Invalid { detail });
    let mut component = load_or_compile(engine, linker, limits, cache, (compiler, compile), bytes)?;
    component.sources = sources;
    Ok(component)
}

fn load_or_compile(
    engine: &Engine,
    linker: &Linker<Host>,
    limits: &Limits,
    cache: Option<&Cache>,
    (compiler, compile): (&Compiler, impl Fn() -> Result<component::Component, AdmissionError>),
    bytes: &[u8],
) -> Result<Component, AdmissionError> {
    let digest = Digest::of(bytes);
    let installed = || installed::find(engine)?.load(engine, digest);
    let Some(cache) = cache else {
        let compiled = installed().map_or_else(compile, Ok)?;
        return check(engine, linker, limits, &compiled, digest, bytes.len());
    };
    if let Some(compiled) = load(engine, limits, cache, digest)? {
        return check(engine, linker, limits, &compiled, digest, bytes.len());
    }
    // An installed one is saved too, because the next package may have other engines.
    let save = |compiled: component::Component| {
        if let Err(reason) = cache.store(&compiled, digest) {
            tracing::warn!(reason, "a compiled component could not be saved");
        }
        check_machine_code(limits, cache, digest)?;
        Ok(compiled)
    };
    let here = || compile().and_then(save);
    let apart = || {
        compile_apart(cache, digest, bytes)?;
        let loaded = load(engine, limits, cache, digest).map_err(NotCompiled::Refused)?;
        loaded.ok_or_else(|| NotCompiled::Unavailable("the compiled component could not be read".to_owned()))
    };
    let anew = || match matches!(compiler, Compiler::Apart).then(apart) {
        None => here(),
        Some(Ok(compiled)) => Ok(compiled),
        // A node must be able to start its engine nevertheless.
        Some(Err(NotCompiled::Unavailable(_))) if bytes.len() <= COMPILED_HERE_BYTES_MAX => here(),
        Some(Err(NotCompiled::Unavailable(detail))) => Err(AdmissionError::Node { detail }),
        Some(Err(NotCompiled::Refused(refusal))) => Err(refusal),
    };
    let compiled = installed().map_or_else(anew, save);
    let checked = compiled.and_then(|compiled| check(engine, linker, limits, &compiled, digest, bytes.len()));
    if checked.is_err() {
        cache.remove(digest);
    }
    checked
}

/// Loads a compiled component from the cache, if it is there.
fn load(
    engine: &Engine,
    limits: &Limits,
    cache: &Cache,
    digest: Digest,
) -> Result<Option<component::Component>, AdmissionError> {
    check_machine_code(limits, cache, digest)?;
    Ok(cache.load(engine, digest))
}

/// Checks the size of a compiled component in the cache, if it is there.
fn check_machine_code(limits: &Limits, cache: &Cache, digest: Digest) -> Result<(), AdmissionError> {
    let bytes = cache.file_bytes(digest);
    let max = limits.machine_code_bytes_max;
    if bytes > max { Err(AdmissionError::MachineCode { mib: bytes >> 20, mib_max: max >> 20 }) } else { Ok(()) }
}

/// Checks the imports, the exports and the manifest of a compiled component.
fn check(
    engine: &Engine,
    linker: &Linker<Host>,
    limits: &Limits,
    compiled: &component::Component,
    digest: Digest,
    bytes_len: usize,
) -> Result<Component, AdmissionError> {
    check_imports(engine, compiled)?;
    let pre = linker.instantiate_pre(compiled).map_err(|error| AdmissionError::WrongImport { detail: text(&error) })?;
    let contract = contract(compiled);
    let exported = |interface: &str, function: &str| export(compiled, &contract.interface(interface), function);
    let mut code = Code {
        describe: exported("commands", "describe")?,
        open: exported("commands", "open")?,
        apply: exported("commands", "apply")?,
        query: exported("commands", "query")?,
        run: match compiled.get_export_index(None, contract.interface("buffered-commands")) {
            Some(_) if contract >= Contract::V0_6 => Some(exported("buffered-commands", "run")?),
            Some(_) | None => None,
        },
        conversion: match contract {
            Contract::V0_1 => None,
            Contract::V0_2
            | Contract::V0_3
            | Contract::V0_4
            | Contract::V0_5
            | Contract::V0_6
            | Contract::V0_7
            | Contract::V0_8 => Some([exported("conversion", "convert")?, exported("conversion", "records")?]),
        },
        exceptions: match contract {
            Contract::V0_1 | Contract::V0_2 => None,
            Contract::V0_3 | Contract::V0_4 | Contract::V0_5 | Contract::V0_6 | Contract::V0_7 | Contract::V0_8 => {
                exported("conversion", "exceptions").ok()
            }
        },
        describe_tables: exported("commands", "describe-tables").ok().filter(|_| contract >= Contract::V0_4),
        wanted_callers: wanted_callers(compiled, contract),
        hook_exports: HookExports::find(compiled, contract).map_err(|name| AdmissionError::MissingExport { name })?,
        typed_hooks: Vec::new(),
        contract,
        pre,
    };
    let (manifest, exceptions, tables) = describe(&mut code, limits)?;
    Ok(Component::new(digest, bytes_len, manifest, exceptions, tables, code))
}

/// Checks size and header before the bytes are hashed and compiled.
fn check_shape(bytes: &[u8], limits: &Limits) -> Result<(), AdmissionError> {
    const CORE_MODULE: [u8; 4] = [1, 0, 0, 0];
    if bytes.len() > limits.component_bytes_max {
        return Err(AdmissionError::TooLarge { bytes: bytes.len(), max: limits.component_bytes_max });
    }
    match bytes.strip_prefix(b"\0asm") {
        None => Err(AdmissionError::NotWasm),
        Some(rest) if rest.starts_with(&CORE_MODULE) => Err(AdmissionError::CoreModule),
        Some(_) => Ok(()),
    }
}

/// Checks for imports that no engine can have, such as those of WASI. This comes before compiling,
/// which takes long for a component that contains an interpreter. Other errors are left to the
/// compiler.
#[expect(clippy::wildcard_enum_match_arm, reason = "only the nesting and the imports matter")]
fn check_foreign_imports(bytes: &[u8]) -> Result<(), AdmissionError> {
    let mut depth = 0;
    let mut names = Vec::new();
    for payload in Parser::new(0).parse_all(bytes).map_while(Result::ok) {
        match payload {
            Payload::Version { .. } => depth += 1,
            Payload::End(_) => depth -= 1,
            Payload::ComponentImportSection(imports) if depth == 1 => {
                names.extend(imports.into_iter().map_while(Result::ok).map(|import| import.name.name.to_owned()));
            }
            _ => {}
        }
    }
    names.retain(|name| !name.starts_with(PACKAGE));
    if names.is_empty() { Ok(()) } else { Err(AdmissionError::ForbiddenImports { names }) }
}

/// The version of the contract that a component was built for. If it exports no commands, that is
/// reported for the newest version.
fn contract(compiled: &component::Component) -> Contract {
    let fits = |contract: &Contract| compiled.get_export_index(None, contract.interface("commands")).is_some();
    Contract::ALL.into_iter().find(fits).unwrap_or(Contract::ALL[0])
}

fn check_imports(engine: &Engine, compiled: &component::Component) -> Result<(), AdmissionError> {
    // An engine for several versions could use the functions of one to break the rules of another.
    let contract = contract(compiled);
    for (name, import) in compiled.component_type().imports(engine) {
        let is = |interface: &str| Contract::ALL.iter().any(|contract| contract.interface(interface) == name);
        if is("types") || is("values") {
            // An interface that contains only types is listed as an import. It is harmless as long
            // as it has no functions.
            check_only_types(engine, name, &import.ty)?;
        } else if !contract.imports().iter().any(|known| contract.interface(known) == name) {
            return Err(AdmissionError::OtherContract { name: name.to_owned() });
        }
    }
    Ok(())
}

#[expect(clippy::wildcard_enum_match_arm, reason = "everything except types is refused")]
fn check_only_types(engine: &Engine, interface: &str, item: &ComponentItem) -> Result<(), AdmissionError> {
    let ComponentItem::ComponentInstance(instance) = item else {
        return Err(AdmissionError::WrongImport { detail: format!("{interface} is not an interface") });
    };
    for (name, export) in instance.exports(engine) {
        match export.ty {
            ComponentItem::Type(_) => {}
            _ => {
                return Err(AdmissionError::WrongImport {
                    detail: format!("{interface} must contain only types, but {name} is not a type"),
                });
            }
        }
    }
    Ok(())
}

fn export(
    compiled: &component::Component,
    interface: &str,
    function: &str,
) -> Result<ComponentExportIndex, AdmissionError> {
    let missing = || AdmissionError::MissingExport { name: format!("{interface}.{function}") };
    let interface = compiled.get_export_index(None, interface).ok_or_else(missing)?;
    compiled.get_export_index(Some(&interface), function).ok_or_else(missing)
}

/// The tables and the triggers of an engine.
type Described = (Description, Vec<Trigger>);

/// Checks the types of the exports, and calls `describe` twice and then `exceptions` and
/// `describe-tables` on a temporary instance.
fn describe(code: &mut Code, limits: &Limits) -> Result<(Manifest, Exceptions, Described), AdmissionError> {
    let mut store = instance::store(code.pre.engine(), Arc::from("(unnamed)"), 1, limits);
    store.set_fuel(limits.open_fuel).expect("fuel is configured");
    let instance = match code.pre.instantiate(&mut store) {
        Ok(instance) => instance,
        Err(error) => {
            return Err(broken(&mut store, "the component could not start", error, limits, limits.open_fuel));
        }
    };
    check_type::<OpenParams, OpenResults>(&mut store, instance, code.open, "open")?;
    for (export, name) in [(code.apply, "apply"), (code.query, "query")] {
        match code.contract {
            Contract::V0_1 => check_type::<CommandParamsV1<'_>, CommandResults>(&mut store, instance, export, name)?,
            Contract::V0_2 => check_type::<CommandParamsV2<'_>, CommandResults>(&mut store, instance, export, name)?,
            Contract::V0_3 | Contract::V0_4 | Contract::V0_5 | Contract::V0_6 | Contract::V0_7 | Contract::V0_8 => {
                check_type::<CommandParams<'_>, CommandResults>(&mut store, instance, export, name)?
            }
        }
    }
    match code.contract {
        Contract::V0_1 => {
            check_type::<DescribeParams, DescribeResultsV1>(&mut store, instance, code.describe, "describe")?;
        }
        Contract::V0_2 => {
            check_type::<DescribeParams, DescribeResultsV2>(&mut store, instance, code.describe, "describe")?;
        }
        Contract::V0_3 => {
            check_type::<DescribeParams, DescribeResultsV3>(&mut store, instance, code.describe, "describe")?;
        }
        Contract::V0_4 | Contract::V0_5 | Contract::V0_6 | Contract::V0_7 | Contract::V0_8 => {
            check_type::<DescribeParams, DescribeResults>(&mut store, instance, code.describe, "describe")?;
        }
    }
    if let Some(run) = code.run {
        check_type::<RunParams<'_>, RunResults>(&mut store, instance, run, "run")?;
    }
    if let Some([convert, records]) = code.conversion {
        check_type::<ConvertParams<'_>, ConvertResults>(&mut store, instance, convert, "convert")?;
        check_type::<RecordsParams<'_>, RecordsResults>(&mut store, instance, records, "records")?;
    }
    if let Some(exceptions) = code.exceptions {
        check_type::<ExceptionsParams<'_>, ExceptionsResults>(&mut store, instance, exceptions, "exceptions")?;
    }
    let first = call_describe(&mut store, instance, code, limits)?;
    let second = call_describe(&mut store, instance, code, limits)?;
    if first != second {
        return Err(AdmissionError::UnstableManifest);
    }
    let mut manifest = manifest::checked(first, code.contract).map_err(|detail| AdmissionError::Manifest { detail })?;
    code.typed_hooks = add_hooks(&mut store, instance, &code.hook_exports, &mut manifest, limits)?;
    let mut exceptions = Exceptions::new();
    if let Some(export) = code.exceptions {
        for conversion in &manifest.converts {
            exceptions.push(call_exceptions(&mut store, instance, export, conversion, limits)?);
        }
    }
    let text = code.describe_tables.map(|export| call_describe_tables(&mut store, instance, export, limits));
    let text = text.transpose()?.unwrap_or_default();
    let tables =
        manifest::checked_tables(&text, &mut manifest).map_err(|detail| AdmissionError::Manifest { detail })?;
    let triggers = tables.triggers_with(&text, &manifest.version);
    Ok((manifest, exceptions, (tables, triggers)))
}

/// Checks the optional exports, and adds the commands that encode their calls to the manifest.
/// Returns their hooks.
fn add_hooks(
    store: &mut Store<Host>,
    instance: Instance,
    exports: &HookExports,
    manifest: &mut Manifest,
    limits: &Limits,
) -> Result<Vec<Hook>, AdmissionError> {
    let functions = exports
        .typed(store, instance)
        .map_err(|(name, error)| AdmissionError::WrongExport { name: name.to_owned(), detail: text(&error) })?;
    store.set_fuel(limits.apply_fuel).expect("fuel is configured");
    store.data_mut().log.lines_left = limits.log_lines_max;
    let commands = functions
        .offered(store, exports, manifest.layout.parts().count() as u32)
        .map_err(|error| broken(store, "`parts`, `enforces` or `offered` failed", error, limits, limits.apply_fuel))?;
    let hooks: Vec<Hook> = commands.iter().filter_map(|spec| Hook::of_listed(&spec.name)).collect();
    for spec in &manifest.commands {
        let listed = Hook::of_command(spec.name.split('|').next().unwrap_or_default().as_bytes());
        if let Some(hook) = listed.filter(|listed| hooks.iter().any(|hook| hook.function() == listed.function())) {
            let detail = format!("it has both the export `{hook}` and the command {}, which that replaces", spec.name);
            return Err(AdmissionError::Manifest { detail });
        }
    }
    manifest.commands.extend(commands);
    Ok(hooks)
}

fn call_describe_tables(
    store: &mut Store<Host>,
    instance: Instance,
    export: ComponentExportIndex,
    limits: &Limits,
) -> Result<String, AdmissionError> {
    check_type::<(), (String,)>(store, instance, export, "describe-tables")?;
    store.set_fuel(limits.apply_fuel).expect("fuel is configured");
    store.data_mut().log.lines_left = limits.log_lines_max;
    let function = instance.get_typed_func::<(), (String,)>(&mut *store, export).expect("its type was checked before");
    let described = function.call(&mut *store, ()).map(|(text,)| text);
    described.map_err(|error| broken(store, "`describe-tables` failed", error, limits, limits.apply_fuel))
}

fn check_type<P: ComponentNamedList + Lower, R: ComponentNamedList + Lift>(
    store: &mut Store<Host>,
    instance: Instance,
    export: ComponentExportIndex,
    name: &str,
) -> Result<(), AdmissionError> {
    match instance.get_typed_func::<P, R>(store, export) {
        Ok(_) => Ok(()),
        Err(error) => Err(AdmissionError::WrongExport { name: name.to_owned(), detail: text(&error) }),
    }
}

fn call_describe(
    store: &mut Store<Host>,
    instance: Instance,
    code: &Code,
    limits: &Limits,
) -> Result<WitManifest, AdmissionError> {
    store.set_fuel(limits.apply_fuel).expect("fuel is configured");
    store.data_mut().log.lines_left = limits.log_lines_max;
    let checked = "its type was checked before";
    let described = match code.contract {
        Contract::V0_1 => {
            let describe = instance
                .get_typed_func::<DescribeParams, DescribeResultsV1>(&mut *store, code.describe)
                .expect(checked);
            describe.call(&mut *store, ()).map(|(manifest,)| manifest.into())
        }
        Contract::V0_2 => {
            let describe = instance
                .get_typed_func::<DescribeParams, DescribeResultsV2>(&mut *store, code.describe)
                .expect(checked);
            describe.call(&mut *store, ()).map(|(manifest,)| manifest.into())
        }
        Contract::V0_3 => {
            let describe = instance
                .get_typed_func::<DescribeParams, DescribeResultsV3>(&mut *store, code.describe)
                .expect(checked);
            describe.call(&mut *store, ()).map(|(manifest,)| manifest.into())
        }
        Contract::V0_4 | Contract::V0_5 | Contract::V0_6 | Contract::V0_7 | Contract::V0_8 => {
            let describe =
                instance.get_typed_func::<DescribeParams, DescribeResults>(&mut *store, code.describe).expect(checked);
            describe.call(&mut *store, ()).map(|(manifest,)| manifest)
        }
    };
    described.map_err(|error| broken(store, "`describe` failed", error, limits, limits.apply_fuel))
}

fn call_exceptions(
    store: &mut Store<Host>,
    instance: Instance,
    export: ComponentExportIndex,
    conversion: &Conversion,
    limits: &Limits,
) -> Result<BTreeMap<u32, Fate>, AdmissionError> {
    store.set_fuel(limits.apply_fuel).expect("fuel is configured");
    store.data_mut().log.lines_left = limits.log_lines_max;
    let function = instance
        .get_typed_func::<ExceptionsParams<'_>, ExceptionsResults>(&mut *store, export)
        .expect("its type was checked before");
    let (declared,) = function
        .call(&mut *store, ((&conversion.source).into(), (&conversion.target).into()))
        .map_err(|error| broken(store, "`exceptions` failed", error, limits, limits.apply_fuel))?;
    manifest::checked_exceptions(conversion, &declared).map_err(|detail| AdmissionError::Manifest { detail })
}

/// Includes the limit that a step with this much `fuel` has hit, and the last log line of the
/// engine, which usually has the message of a panic.
fn broken(
    store: &mut Store<Host>,
    what: &'static str,
    error: wasmtime::Error,
    limits: &Limits,
    fuel: u64,
) -> AdmissionError {
    let host = store.data_mut();
    let from_the_system = error.chain().any(|cause| cause.is::<std::io::Error>()) || error.is::<OutOfMemory>();
    let detail = text(&error);
    let limit = exceeded::at_admission(host, &error);
    match instance::stopped(host, error) {
        CallError::Fault(fault) => AdmissionError::Node { detail: fault.to_string() },
        CallError::Failure(_) if from_the_system => AdmissionError::Node { detail },
        CallError::Failure(failure) => {
            let reason = host.incident.take().map(|incident| incident.reason).filter(|it| *it != Reason::Panic);
            let said = host.log.last_line.take().map(|line| format!(" ({line})")).unwrap_or_default();
            let limit = limit.or_else(|| exceeded::explain(failure, limits, fuel));
            let cause = limit.or(reason.map(|reason| format!("{}: {reason}", failure.short())));
            let cause = cause.unwrap_or_else(|| failure.short().to_owned());
            AdmissionError::Broken { what, detail: format!("{cause}{said}") }
        }
    }
}

/// The error with all its causes, on one line.
pub(crate) fn text(error: &wasmtime::Error) -> String {
    format!("{error:#}").replace('\n', " ")
}
