//! Tests that the library still has every released public item, with the same path and signature.
//!
//! `tests/data/released/rust-items.txt` lists the modules, functions, constants, types, fields, variants and
//! methods, and the complete members of each type that another crate can construct, match or implement. A type
//! that appears in public signatures, but cannot be imported, has `_` in place of its module. Items behind the
//! features `internal-api` and `mutants` are not listed. `OXKEEPER_RECORD_RELEASE=1` adds the present items.
//!
//! The test parses the sources instead of compiling them. It compares types by name, does not see which traits
//! a type implements, and expands only the macros that [`tables`] describes.

#[path = "public_items/promises.rs"]
mod promises;
#[path = "public_items/signature.rs"]
mod signature;
#[path = "public_items/tables.rs"]
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use syn::{Item, Type, UseTree};

use promises::{COMPLETE_LIST, is_for_tests, is_public};

/// The names that lead from the crate's root to the place where an item is defined.
type ItemPath = Vec<String>;

/// Bounds the search through imports, which may refer to each other.
const IMPORT_DEPTH: usize = 8;

/// A name in a module.
struct Binding {
    is_public: bool,
    /// For an import or a type alias, the path as it is written.
    target: Option<Vec<String>>,
}

#[derive(Default)]
struct Module {
    /// A function may have the same name as a module or a type.
    names: BTreeMap<String, Vec<Binding>>,
    globs: Vec<Binding>,
}

#[derive(Default)]
struct Library {
    modules: BTreeMap<ItemPath, Module>,
    /// The signature and the public members of each definition.
    promises: BTreeMap<ItemPath, Vec<String>>,
    /// The module, the type as it is written, and the public items of each inherent `impl`.
    impls: Vec<(ItemPath, Vec<String>, Vec<String>)>,
}

#[derive(Default)]
struct Listing {
    paths: BTreeSet<String>,
    visited: BTreeSet<ItemPath>,
}

impl Library {
    /// Reads the crate whose `lib.rs` is in `src`.
    fn read(src: &Path) -> Library {
        let mut library = Library::default();
        library.add_module(&[], &parse(&src.join("lib.rs")), src);
        for (module, written, items) in std::mem::take(&mut library.impls) {
            for definition in library.resolve(&module, &written, 0) {
                let name = definition.last().cloned().unwrap_or_default();
                let items = items.iter().map(|item| replace_word(item, "Self", &name));
                library.promises.entry(definition).or_default().extend(items);
            }
        }
        library
    }

    /// `directory` holds the files of the module's submodules.
    fn add_module(&mut self, module: &[String], items: &[Item], directory: &Path) {
        self.modules.entry(module.to_vec()).or_default();
        for item in items.iter().chain(&tables::expand(items)) {
            match item {
                Item::Mod(child) if !is_for_tests(&child.attrs) => {
                    let name = child.ident.to_string();
                    let directory = directory.join(&name);
                    let files = [directory.with_extension("rs"), directory.join("mod.rs")];
                    let items = match &child.content {
                        Some((_, items)) => items.clone(),
                        None => parse(files.iter().find(|file| file.exists()).expect("a module has a file")),
                    };
                    self.bind(module, &name, is_public(&child.vis, &child.attrs), None);
                    self.add_module(&joined(module, &name), &items, &directory);
                }
                Item::Use(import) if !is_for_tests(&import.attrs) => {
                    self.add_import(module, &[], &import.tree, is_public(&import.vis, &import.attrs));
                }
                Item::Impl(block) if block.trait_.is_none() && !is_for_tests(&block.attrs) => {
                    let items = block.items.iter().filter_map(promises::of_impl_item).collect();
                    self.impls.push((module.to_vec(), type_path(&block.self_ty).unwrap_or_default(), items));
                }
                other => self.add_definition(module, other),
            }
        }
    }

    fn add_definition(&mut self, module: &[String], item: &Item) {
        let (name, visibility, attributes) = match item {
            Item::Const(item) => (&item.ident, &item.vis, &item.attrs),
            Item::Enum(item) => (&item.ident, &item.vis, &item.attrs),
            Item::Fn(item) => (&item.sig.ident, &item.vis, &item.attrs),
            Item::Static(item) => (&item.ident, &item.vis, &item.attrs),
            Item::Struct(item) => (&item.ident, &item.vis, &item.attrs),
            Item::Trait(item) => (&item.ident, &item.vis, &item.attrs),
            Item::Type(item) => (&item.ident, &item.vis, &item.attrs),
            _ => return,
        };
        if is_for_tests(attributes) {
            return;
        }
        let name = name.to_string();
        let target = if let Item::Type(alias) = item { type_path(&alias.ty) } else { None };
        // An alias has promises of its own, in addition to those of its target.
        if target.is_some() {
            self.bind(module, &name, is_public(visibility, attributes), None);
        }
        self.bind(module, &name, is_public(visibility, attributes), target);
        self.promises.entry(joined(module, &name)).or_default().extend(promises::of_item(item));
    }

    fn add_import(&mut self, module: &[String], prefix: &[String], tree: &UseTree, is_public: bool) {
        let (original, name) = match tree {
            UseTree::Name(import) => (&import.ident, &import.ident),
            UseTree::Rename(import) => (&import.ident, &import.rename),
            UseTree::Path(step) => {
                return self.add_import(
                    module,
                    &joined(prefix, &step.ident.to_string()),
                    &step.tree,
                    is_public,
                );
            }
            UseTree::Group(group) => {
                return group.items.iter().for_each(|tree| self.add_import(module, prefix, tree, is_public));
            }
            UseTree::Glob(_) => {
                let glob = Binding { is_public, target: Some(prefix.to_vec()) };
                return self.modules.entry(module.to_vec()).or_default().globs.push(glob);
            }
        };
        let name = if name == "self" { prefix[prefix.len() - 1].clone() } else { name.to_string() };
        self.bind(module, &name, is_public, Some(joined(prefix, &original.to_string())));
    }

    fn bind(&mut self, module: &[String], name: &str, is_public: bool, target: Option<Vec<String>>) {
        let names = &mut self.modules.entry(module.to_vec()).or_default().names;
        names.entry(name.to_owned()).or_default().push(Binding { is_public, target });
    }

    /// Returns the definitions that a path in `module` names. There are none for an item of another crate.
    fn resolve(&self, module: &[String], written: &[String], depth: usize) -> BTreeSet<ItemPath> {
        let step = |at: &ItemPath, name: &str| match name {
            "crate" => BTreeSet::from([Vec::new()]),
            "self" => BTreeSet::from([at.clone()]),
            "super" => BTreeSet::from([at[..at.len().saturating_sub(1)].to_vec()]),
            _ => self.look_up(at, name, depth),
        };
        let start = BTreeSet::from([module.to_vec()]);
        written.iter().fold(start, |found, name| found.iter().flat_map(|at| step(at, name)).collect())
    }

    fn look_up(&self, at: &[String], name: &str, depth: usize) -> BTreeSet<ItemPath> {
        let Some(module) = self.modules.get(at).filter(|_| depth < IMPORT_DEPTH) else {
            return BTreeSet::new();
        };
        let Some(bindings) = module.names.get(name) else {
            let globs = module.globs.iter().filter_map(|glob| glob.target.as_ref());
            return globs.flat_map(|glob| self.resolve(at, &joined(glob, name), depth + 1)).collect();
        };
        let definitions = |binding: &Binding| match &binding.target {
            Some(target) => self.resolve(at, target, depth + 1),
            None => BTreeSet::from([joined(at, name)]),
        };
        bindings.iter().flat_map(definitions).collect()
    }

    fn list_promises(&self, definition: &[String], known_as: &str, listing: &mut Listing) {
        let promises = self.promises.get(definition).into_iter().flatten();
        // A literal, a match and an implementation all have to name the type.
        let promises =
            promises.filter(|promise| !(known_as.starts_with('_') && promise.contains(COMPLETE_LIST)));
        listing.paths.extend(promises.map(|promise| format!("{known_as}{promise}")));
    }

    /// Adds the public paths below `definition`, which other crates know as `known_as`.
    fn list(&self, definition: &[String], known_as: &str, listing: &mut Listing) {
        self.list_promises(definition, known_as, listing);
        listing.visited.insert(definition.to_vec());
        let Some(module) = self.modules.get(definition) else { return };
        for (name, bindings) in &module.names {
            if bindings.iter().any(|binding| binding.is_public) {
                let path = format!("{known_as}::{name}");
                // The rest of the crate can import a private module of the same name, but other crates cannot.
                let is_module_public = bindings.iter().all(|binding| binding.is_public);
                for found in self.look_up(definition, name, 0) {
                    if is_module_public || !self.modules.contains_key(&found) {
                        self.list(&found, &path, listing);
                    } else {
                        self.list_promises(&found, &path, listing);
                    }
                }
                listing.paths.insert(path);
            }
        }
        for glob in module.globs.iter().filter(|glob| glob.is_public).filter_map(|glob| glob.target.as_ref())
        {
            self.resolve(definition, glob, 0).iter().for_each(|found| self.list(found, known_as, listing));
        }
    }
}

fn parse(file: &Path) -> Vec<Item> {
    let text = fs::read_to_string(file).unwrap_or_else(|e| panic!("{}: {e}", file.display()));
    syn::parse_file(&text).unwrap_or_else(|e| panic!("{}: {e}", file.display())).items
}

fn joined(path: &[String], name: &str) -> Vec<String> {
    path.iter().cloned().chain([name.to_owned()]).collect()
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric() && character != '_'
}

fn replace_word(text: &str, old: &str, new: &str) -> String {
    let replace = |part: &str| {
        if part.trim_end_matches(is_separator) == old { part.replace(old, new) } else { part.to_owned() }
    };
    text.split_inclusive(is_separator).map(replace).collect()
}

fn type_path(of: &Type) -> Option<Vec<String>> {
    let Type::Path(written) = of else { return None };
    Some(written.path.segments.iter().map(|segment| segment.ident.to_string()).collect())
}

fn public_items(src: &Path) -> BTreeSet<String> {
    let library = Library::read(src);
    let mut listing = Listing::default();
    library.list(&[], "oxkeeper", &mut listing);
    // Because of the lint `unreachable_pub`, any other `pub` type may appear in a public signature.
    for (at, module) in &library.modules {
        for (name, bindings) in &module.names {
            let definition = joined(at, name);
            let is_public = bindings.iter().all(|binding| binding.is_public && binding.target.is_none());
            if is_public
                && !listing.visited.contains(&definition)
                && !library.modules.contains_key(&definition)
            {
                library.list(&definition, &format!("_::{name}"), &mut listing);
            }
        }
    }
    listing.paths
}

/// Leaves out the types without a path that no public signature leads to, such as those exported only for tests.
fn reachable(items: &BTreeSet<String>) -> Vec<&str> {
    let (mut pending, mut found): (Vec<_>, Vec<_>) =
        items.iter().map(String::as_str).partition(|item| item.starts_with("_::"));
    let mut searched = 0;
    while searched < found.len() {
        let signatures = found[searched..].iter().filter_map(|item| item.split_once(' '));
        let names: BTreeSet<_> =
            signatures.flat_map(|(_, signature)| signature.split(is_separator)).collect();
        searched = found.len();
        found.extend(
            pending.extract_if(.., |item| {
                item.split(is_separator).nth(2).is_some_and(|name| names.contains(name))
            }),
        );
    }
    found
}

fn broken<'a>(released: impl IntoIterator<Item = &'a str>, present: &BTreeSet<String>) -> Vec<&'a str> {
    let has_got_a_path = |tail: &str| present.iter().any(|path| path.ends_with(tail));
    let is_present =
        |item: &str| present.contains(item) || item.strip_prefix('_').is_some_and(has_got_a_path);
    released.into_iter().filter(|item| !is_present(item)).collect()
}

#[test]
fn every_released_item_is_unchanged() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let list = root.join("tests/data/released/rust-items.txt");
    let released = fs::read_to_string(&list).expect("the list of released items");
    let present = public_items(&root.join("src"));
    if std::env::var_os("OXKEEPER_RECORD_RELEASE").is_some() {
        let all: BTreeSet<&str> = released.lines().chain(reachable(&present)).collect();
        fs::write(&list, all.into_iter().flat_map(|line| [line, "\n"]).collect::<String>()).expect("written");
    }
    assert!(released.lines().count() > 1000, "the list of released items is too short");
    let broken = broken(released.lines(), &present);
    assert!(
        broken.is_empty(),
        "other crates may rely on these released items. Keep them, if necessary as deprecated, and put \
         new fields and variants into a private type:\n{}",
        broken.join("\n")
    );
}

const SAMPLE: &str = r#"
    mod inner {
        pub struct Point { pub x: u8, y: u8 }
        pub enum Unnamed { First }
        pub struct Probe(pub u8);
        impl Point { pub fn new(x: u8) -> Self {} fn hidden() {} }
    }
    pub use inner::Point as Spot;
    pub struct Open { pub a: u8, }
    pub enum Kind { Plain, Named { name: u8 }, }
    pub trait Sink { fn put(&self); }
    pub type Millis = u64;
    pub fn find(open: &Open) -> Option<inner::Unnamed> {}
    macro_rules! words {
        ($($word:ident $is:literal,)*) => { pub enum Word { $(#[doc = $is] $word,)* } };
    }
    words! { Ruok "Checks, briefly.", }
    table! { Area::Basic => { PORT: i64 = "port"; } }
    #[cfg(feature = "internal-api")] pub use inner::Probe;
    #[cfg(any(test, feature = "mutants"))] pub fn inject() {}
    #[cfg(not(feature = "mutants"))] pub fn plain() {}
    #[cfg(test)] pub mod tests;"#;

fn breaks_sample(old: &str, new: &str) -> bool {
    assert!(SAMPLE.contains(old), "{old}");
    let items = |source: &str| {
        let src = tempfile::tempdir().unwrap();
        fs::write(src.path().join("lib.rs"), source).unwrap();
        public_items(src.path())
    };
    !broken(reachable(&items(SAMPLE)), &items(&SAMPLE.replace(old, new))).is_empty()
}

#[test]
fn a_change_that_can_break_another_crate_is_found() {
    for (old, new) in [
        ("pub a: u8,", "pub a: u8, pub b: u8"),
        ("pub a: u8,", "pub a: u8, b: u8"),
        ("pub x: u8", "pub x: u16"),
        ("pub struct Open", "#[non_exhaustive] pub struct Open"),
        ("Plain,", "Plain, Other,"),
        ("Plain,", "Plain(u8),"),
        ("name: u8", "name: u8, more: u8"),
        ("First", ""),
        ("new(x: u8)", "new(x: u8, y: u8)"),
        ("&Open", "&mut Open"),
        ("-> Option<", "-> Vec<"),
        ("fn put(&self);", "fn put(&self); fn flush(&self);"),
        ("= u64", "= i64"),
        ("Ruok", r#"Stat "Prints.", Ruok"#),
        ("PORT: i64", "PORT: u16"),
        ("as Spot", ""),
        ("pub fn plain", "fn plain"),
        ("pub fn find", r#"#[cfg(feature = "internal-api")] pub fn find"#),
    ] {
        assert!(breaks_sample(old, new), "{old} to {new}");
    }
}

#[test]
fn a_compatible_change_passes() {
    for (old, new) in [
        ("pub fn find(open", "#[deprecated] pub fn find(_unused"),
        ("pub struct Open { pub a: u8, }", "mod moved { pub struct Open { pub a: u8 } } pub use moved::*;"),
        ("&Open", "&crate::Open"),
        ("-> Self", "-> Point"),
        ("y: u8", "y: u16, pub z: u8"),
        ("fn hidden() {}", ""),
        ("First", "First, Second"),
        ("fn put(&self);", "fn put(&self); fn flush(&self) {}"),
        ("pub a: u8,", r#"pub a: u8, #[cfg(feature = "internal-api")] pub b: u8"#),
        ("Plain,", r#"Plain, #[cfg(feature = "mutants")] Other,"#),
        ("Probe(pub u8)", "Probe"),
        ("inject()", "inject(name: &str)"),
    ] {
        assert!(!breaks_sample(old, new), "{old} to {new}");
    }
}
