//! Expands the macros that turn a table into public items, as far as their declarations go.

use regex::{Captures, Regex};
use syn::{Item, ItemMacro};

/// Returns the items that the macro calls among `items` define.
pub fn expand(items: &[Item]) -> Vec<Item> {
    let macros =
        || items.iter().filter_map(|item| if let Item::Macro(item) = item { Some(item) } else { None });
    let sources = macros().filter_map(|call| {
        let name = call.mac.path.get_ident()?;
        if name == "table" {
            return Some(key_constants(&text(call)));
        }
        let definition = macros().find(|definition| definition.ident.as_ref() == Some(name))?;
        type_with_rows(&text(definition), &text(call))
    });
    sources
        .flat_map(|source| syn::parse_file(&source).unwrap_or_else(|e| panic!("{e}: {source}")).items)
        .collect()
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

/// Returns the macro's tokens, separated by spaces, and with every string emptied.
fn text(item: &ItemMacro) -> String {
    regex(r#"(?s)"([^"\\]|\\.)*""#).replace_all(&item.mac.tokens.to_string(), "\"\"").into_owned()
}

/// In the tables of configuration keys, a row that begins with `NAME: Type =` defines a constant.
fn key_constants(rows: &str) -> String {
    let constant = |row: Captures| format!("pub const {}: TypedKey<{}> = ();", &row[1], &row[2]);
    regex(r"[;{] ([A-Z0-9_]+) : ([^=]+) =").captures_iter(rows).map(constant).collect()
}

/// Expands a macro that takes a single list of rows, and defines a public type with one member for each.
/// A row begins with the member's name and ends with its description. Other repetitions are left empty.
fn type_with_rows(definition: &str, rows: &str) -> Option<String> {
    let rule =
        regex(r"^\(\$ \((\$ \w+) : ident.*?\) => \{(.*pub (?:enum|struct) .*)\}").captures(definition)?;
    let row_start = regex(r#"(?:^|"" [,;] )(\w+)"#);
    let expand_repetition = |repetition: &Captures| {
        let member = regex(r"# \[doc = \$ \w+\]").replace(&repetition[1], "");
        let members = row_start.captures_iter(rows).map(|row| member.replace(&rule[1], &row[1]));
        members.filter(|member| member.ends_with(',') && !member.contains('$')).collect::<String>()
    };
    Some(regex(r"\$ \((.*?)\) ,? ?\*").replace_all(&rule[2], expand_repetition).into_owned())
}
