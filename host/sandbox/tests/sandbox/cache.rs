//! Compiled components on disk: valid files are used, and everything else is compiled again.

use std::fs;
use std::path::{Path, PathBuf};

use crate::common::component_builder::ComponentBuilder;
use crate::common::{admitted, at, limits, reply, transaction, words};
use outboard_sandbox::{Applier, Sandbox};

fn sandbox(folder: &Path) -> Sandbox {
    Sandbox::new(limits(), Some(folder.to_owned())).expect("a sandbox")
}

/// Admits a hand-written engine with a new sandbox and runs a command.
fn use_it(folder: &Path, builder: &ComponentBuilder) {
    let sandbox = sandbox(folder);
    let mut applier = Applier::new(&sandbox, admitted(&sandbox, &builder.build()), 1);
    assert_eq!(applier.apply(&mut transaction(), at(1), &words("DO")).expect("no fault of the node"), reply("+OK\r\n"));
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files = fs::read_dir(folder)
        .expect("the directory exists")
        .map(|entry| entry.expect("the directory can be read").path())
        .collect::<Vec<_>>();
    files.sort();
    files
}

#[test]
fn a_component_is_compiled_once_and_then_loaded() {
    let folder = tempfile::tempdir().unwrap();
    use_it(folder.path(), &ComponentBuilder::default());
    let [file] = &files(folder.path())[..] else { panic!("one file") };
    // A second compilation would write the file again, so an unchanged file shows that it was
    // loaded.
    let mut permissions = fs::metadata(file).unwrap().permissions();
    permissions.set_readonly(true);
    fs::set_permissions(file, permissions).unwrap();
    let before = fs::metadata(file).unwrap().modified().unwrap();
    use_it(folder.path(), &ComponentBuilder::default());
    assert_eq!(fs::metadata(file).unwrap().modified().unwrap(), before);
    assert_eq!(files(folder.path()).len(), 1);
}

#[test]
fn each_component_has_a_file_of_its_own() {
    let folder = tempfile::tempdir().unwrap();
    use_it(folder.path(), &ComponentBuilder::default());
    let mut other = ComponentBuilder::default();
    other.manifest.version = "1.0.1".into();
    use_it(folder.path(), &other);
    assert_eq!(files(folder.path()).len(), 2);
}

/// Other tests get the variants of their engines without compiling them.
#[test]
fn a_patched_file_of_the_tests_equals_the_result_of_the_compiler() {
    let variant = outboard_test_engines::misbehaving(b"swaps.");
    let folder = tempfile::tempdir().unwrap();
    admitted(&sandbox(folder.path()), &variant);
    let compiled = files(folder.path()).remove(0);
    let patched = Path::new(outboard_test_engines::CACHE).join(compiled.file_name().unwrap());
    assert!(fs::read(patched).unwrap() == fs::read(compiled).unwrap());
}

#[test]
fn a_damaged_file_is_compiled_again_and_mended() {
    let folder = tempfile::tempdir().unwrap();
    use_it(folder.path(), &ComponentBuilder::default());
    let file = files(folder.path()).remove(0);
    let sound = fs::read(&file).unwrap();
    let flipped = |place: usize| {
        let mut bytes = sound.clone();
        bytes[place] ^= 1;
        bytes
    };
    let cases = [
        vec![],
        b"hello".to_vec(),
        sound[..7].to_vec(),
        sound[..39].to_vec(),
        sound[..40].to_vec(),
        sound[..sound.len() / 2].to_vec(),
        [&sound[..], b"more"].concat(),
        flipped(0),
        flipped(8),
        flipped(40),
        flipped(sound.len() / 2),
        flipped(sound.len() - 1),
    ];
    for damaged in cases {
        fs::write(&file, &damaged).unwrap();
        use_it(folder.path(), &ComponentBuilder::default());
        assert_eq!(fs::read(&file).unwrap(), sound, "mended");
    }
}

#[test]
fn a_file_of_another_component_under_this_name_is_not_loaded() {
    let folder = tempfile::tempdir().unwrap();
    // The other component has a different reply, so loading the wrong file would be noticed.
    use_it(folder.path(), &ComponentBuilder::default());
    let ok = files(folder.path()).remove(0);
    let other = ComponentBuilder { apply: "unreachable".into(), ..ComponentBuilder::default() };
    sandbox(folder.path()).admit(&other.build()).unwrap();
    let trap = files(folder.path()).into_iter().find(|file| *file != ok).unwrap();
    fs::copy(&trap, &ok).unwrap();
    use_it(folder.path(), &ComponentBuilder::default());
}

#[test]
fn a_folder_that_can_not_be_written_costs_only_time() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a-file");
    fs::write(&file, "in the way").unwrap();
    use_it(&file, &ComponentBuilder::default());
    use_it(&file.join("below"), &ComponentBuilder::default());
    assert_eq!(fs::read(&file).unwrap(), b"in the way");
}

#[test]
fn a_failed_write_to_the_cache_leaves_no_temporary_file() {
    let folder = tempfile::tempdir().unwrap();
    // There is a directory in place of the file, so the final rename fails.
    use_it(folder.path(), &ComponentBuilder::default());
    let file = files(folder.path()).remove(0);
    fs::remove_file(&file).unwrap();
    fs::create_dir(&file).unwrap();
    use_it(folder.path(), &ComponentBuilder::default());
    assert_eq!(files(folder.path()), [file]);
}

#[test]
fn what_is_refused_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut builder = ComponentBuilder::default();
    builder.manifest.name = "Not A Name".into();
    sandbox(folder.path()).admit(&builder.build()).expect_err("its name is wrong");
    assert!(files(folder.path()).is_empty());
}
