//! Tests that the library still has every public item of the releases since 0.2.0, under the same path.
//!
//! `tests/data/released/rust-items.txt` lists the modules, functions, constants, types, fields, variants and
//! methods. A type that appears in public signatures, but cannot be imported, has `_` in place of its module.
//! `OXKEEPER_RECORD_RELEASE=1` adds the present ones to it. The test parses the sources instead of
//! compiling them, so it sees neither signatures nor the items that a macro defines.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use syn::{Attribute, Fields, ImplItem, Item, Meta, TraitItem, Type, UseTree, Visibility};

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
    /// The public fields, variants and associated items of each type and trait.
    members: BTreeMap<ItemPath, Vec<String>>,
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
                library.members.entry(definition).or_default().extend(items.clone());
            }
        }
        library
    }

    /// `directory` holds the files of the module's submodules.
    fn add_module(&mut self, module: &[String], items: &[Item], directory: &Path) {
        self.modules.entry(module.to_vec()).or_default();
        for item in items {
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
                Item::Use(import) => {
                    self.add_import(module, &[], &import.tree, is_public(&import.vis, &import.attrs));
                }
                Item::Impl(block) if block.trait_.is_none() && !is_for_tests(&block.attrs) => {
                    let items = block.items.iter().filter_map(public_impl_item).collect();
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
        let name = name.to_string();
        let target = if let Item::Type(alias) = item { type_path(&alias.ty) } else { None };
        self.bind(module, &name, is_public(visibility, attributes), target);
        self.members.entry(joined(module, &name)).or_default().extend(own_members(item));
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

    /// Adds the public paths below `definition`, which other crates know as `known_as`.
    fn list(&self, definition: &[String], known_as: &str, listing: &mut Listing) {
        let members = self.members.get(definition).into_iter().flatten();
        listing.paths.extend(members.map(|member| format!("{known_as}::{member}")));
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

fn is_for_tests(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        matches!(&attribute.meta, Meta::List(list) if list.path.is_ident("cfg") && list.tokens.to_string() == "test")
    })
}

fn is_public(visibility: &Visibility, attributes: &[Attribute]) -> bool {
    matches!(visibility, Visibility::Public(_)) && !is_for_tests(attributes)
}

fn type_path(of: &Type) -> Option<Vec<String>> {
    let Type::Path(written) = of else { return None };
    Some(written.path.segments.iter().map(|segment| segment.ident.to_string()).collect())
}

fn public_impl_item(item: &ImplItem) -> Option<String> {
    match item {
        ImplItem::Const(item) if is_public(&item.vis, &item.attrs) => Some(item.ident.to_string()),
        ImplItem::Fn(item) if is_public(&item.vis, &item.attrs) => Some(format!("{}()", item.sig.ident)),
        _ => None,
    }
}

/// Returns the public members that are part of an item's definition.
fn own_members(item: &Item) -> Vec<String> {
    let field_names = |fields: &Fields, are_all_public: bool| -> Vec<String> {
        let fields = fields.iter().enumerate();
        let public = fields.filter(|(_, field)| are_all_public || is_public(&field.vis, &field.attrs));
        public.map(|(at, field)| field.ident.as_ref().map_or(at.to_string(), ToString::to_string)).collect()
    };
    let variant = |variant: &syn::Variant| -> Vec<String> {
        let name = variant.ident.to_string();
        let fields = field_names(&variant.fields, true).into_iter().map(|field| format!("{name}::{field}"));
        fields.chain([name.clone()]).collect()
    };
    let trait_item = |item: &TraitItem| match item {
        TraitItem::Const(item) => Some(item.ident.to_string()),
        TraitItem::Fn(item) => Some(format!("{}()", item.sig.ident)),
        TraitItem::Type(item) => Some(item.ident.to_string()),
        _ => None,
    };
    match item {
        Item::Struct(item) => field_names(&item.fields, false),
        Item::Enum(item) => item.variants.iter().flat_map(variant).collect(),
        Item::Trait(item) => item.items.iter().filter_map(trait_item).collect(),
        _ => Vec::new(),
    }
}

fn public_items(src: &Path) -> BTreeSet<String> {
    let library = Library::read(src);
    let mut listing = Listing::default();
    library.list(&[], "oxkeeper", &mut listing);
    // Because of the lint `unreachable_pub`, another crate can get hold of every other `pub` type too.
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

#[test]
fn every_released_item_is_still_public() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let list = root.join("tests/data/released/rust-items.txt");
    let released = fs::read_to_string(&list).expect("the list of released items");
    let present = public_items(&root.join("src"));
    if std::env::var_os("OXKEEPER_RECORD_RELEASE").is_some() {
        let all: BTreeSet<&str> = released.lines().chain(present.iter().map(String::as_str)).collect();
        fs::write(&list, all.into_iter().flat_map(|line| [line, "\n"]).collect::<String>()).expect("written");
    }
    assert!(released.lines().count() > 1000, "the list of released items is too short");
    let has_got_a_path = |tail: &str| present.iter().any(|path| path.ends_with(tail));
    let is_present =
        |item: &str| present.contains(item) || item.strip_prefix('_').is_some_and(has_got_a_path);
    let missing: Vec<&str> = released.lines().filter(|item| !is_present(item)).collect();
    assert!(
        missing.is_empty(),
        "other crates may use these released items, so keep them, if necessary as deprecated aliases:\n{}",
        missing.join("\n")
    );
}

#[test]
fn only_what_another_crate_can_use_is_listed() {
    let src = tempfile::tempdir().unwrap();
    let root = "
        mod inner;
        pub use inner::{Point as Spot, kinds::*};
        pub type Old = Spot;
        pub(crate) fn private() {}
        #[cfg(test)] pub mod tests;";
    let inner = "
        pub struct Point { pub x: u8, y: u8 }
        pub fn unreachable() {}
        pub struct Unnamed(pub u8);
        pub mod kinds {
            use super::Point;
            pub enum Kind { Plain, Named { name: u8 } }
            impl Point { pub fn new() {} fn hidden() {} }
        }";
    fs::write(src.path().join("lib.rs"), root).unwrap();
    fs::write(src.path().join("inner.rs"), inner).unwrap();
    let found: Vec<String> =
        public_items(src.path()).iter().map(|path| path.replace("oxkeeper::", "")).collect();
    let expected = "_::Unnamed::0 Kind Kind::Named Kind::Named::name Kind::Plain Old Old::new() Old::x Spot Spot::new() Spot::x";
    assert_eq!(found.join(" "), expected);
}
