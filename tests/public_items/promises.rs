//! Describes what other crates can rely on in one definition.
//!
//! Each promise is the text that follows the item's path in a line of the recorded list.

use syn::punctuated::Punctuated;
use syn::{
    Attribute, Expr, Field, Fields, ImplItem, Item, ItemEnum, ItemTrait, Lit, Meta, Token, TraitItem,
    Visibility,
};

use crate::signature::{list, of_bounds, of_function, of_generics, of_type};

const INTERNAL_FEATURES: [&str; 2] = ["internal-api", "mutants"];

/// Precedes the members that a struct literal, an exhaustive match or a trait's implementation has to name.
pub const COMPLETE_LIST: &str = " has exactly ";

/// Whether the item is compiled only for the project's own tests.
pub fn is_for_tests(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident("cfg") && requires_tests(&attribute.meta))
}

fn requires_tests(condition: &Meta) -> bool {
    match condition {
        Meta::Path(name) => name.is_ident("test"),
        Meta::NameValue(feature) => match &feature.value {
            Expr::Lit(syn::ExprLit { lit: Lit::Str(name), .. }) => {
                INTERNAL_FEATURES.contains(&name.value().as_str())
            }
            _ => false,
        },
        Meta::List(operator) => {
            let operands = operator
                .parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)
                .expect("a condition");
            if operator.path.is_ident("any") {
                operands.iter().all(requires_tests)
            } else {
                !operator.path.is_ident("not") && operands.iter().any(requires_tests)
            }
        }
    }
}

pub fn is_public(visibility: &Visibility, attributes: &[Attribute]) -> bool {
    matches!(visibility, Visibility::Public(_)) && !is_for_tests(attributes)
}

pub fn of_item(item: &Item) -> Vec<String> {
    match item {
        Item::Const(item) => vec![format!(": {}", of_type(&item.ty))],
        Item::Enum(item) => of_enum(item),
        Item::Fn(item) => vec![format!(": {}", of_function(&item.sig))],
        Item::Static(item) => vec![format!(": {}", of_type(&item.ty))],
        Item::Struct(item) => {
            of_fields(&item.fields, &item.attrs, |field| is_public(&field.vis, &field.attrs))
        }
        Item::Trait(item) => of_trait(item),
        Item::Type(item) => vec![format!(" = {}", of_type(&item.ty))],
        _ => Vec::new(),
    }
}

pub fn of_impl_item(item: &ImplItem) -> Option<String> {
    match item {
        ImplItem::Const(item) if is_public(&item.vis, &item.attrs) => {
            Some(format!("::{}: {}", item.ident, of_type(&item.ty)))
        }
        ImplItem::Fn(item) if is_public(&item.vis, &item.attrs) => {
            Some(format!("::{}(): {}", item.sig.ident, of_function(&item.sig)))
        }
        _ => None,
    }
}

fn complete_list(mut names: Vec<String>, attributes: &[Attribute]) -> Option<String> {
    names.sort();
    let may_grow = attributes.iter().any(|attribute| attribute.path().is_ident("non_exhaustive"));
    (!may_grow).then(|| format!("{COMPLETE_LIST}{{{}}}", list(names)))
}

fn of_fields(fields: &Fields, attributes: &[Attribute], is_visible: fn(&Field) -> bool) -> Vec<String> {
    let mut promises = Vec::new();
    let mut names = Vec::new();
    for (index, field) in fields.iter().filter(|field| !is_for_tests(&field.attrs)).enumerate() {
        let name = field.ident.as_ref().map_or(index.to_string(), ToString::to_string);
        if is_visible(field) {
            promises.push(format!("::{name}: {}", of_type(&field.ty)));
        }
        names.push(name);
    }
    // Another crate cannot write a literal of a struct that has a private field.
    if promises.len() == names.len() {
        promises.extend(complete_list(names, attributes));
    }
    promises
}

fn of_enum(item: &ItemEnum) -> Vec<String> {
    let variants = || item.variants.iter().filter(|variant| !is_for_tests(&variant.attrs));
    let names = variants().map(|variant| variant.ident.to_string()).collect();
    let mut promises = Vec::from_iter(complete_list(names, &item.attrs));
    for variant in variants() {
        let fields = of_fields(&variant.fields, &variant.attrs, |_| true);
        promises.push(format!("::{}", variant.ident));
        promises.extend(fields.iter().map(|promise| format!("::{}{promise}", variant.ident)));
    }
    promises
}

fn of_trait(item: &ItemTrait) -> Vec<String> {
    let mut promises =
        vec![format!(": trait{}({})", of_generics(&item.generics), of_bounds(&item.supertraits))];
    let mut required = Vec::new();
    for member in &item.items {
        let (name, shape, has_default) = match member {
            TraitItem::Const(item) if !is_for_tests(&item.attrs) => {
                (item.ident.to_string(), of_type(&item.ty), item.default.is_some())
            }
            TraitItem::Fn(item) if !is_for_tests(&item.attrs) => {
                (format!("{}()", item.sig.ident), of_function(&item.sig), item.default.is_some())
            }
            TraitItem::Type(item) if !is_for_tests(&item.attrs) => {
                (item.ident.to_string(), format!("type({})", of_bounds(&item.bounds)), item.default.is_some())
            }
            _ => continue,
        };
        promises.push(format!("::{name}: {shape}"));
        required.extend((!has_default).then_some(name));
    }
    promises.extend(complete_list(required, &item.attrs));
    promises
}
