//! Prints types and signatures without the parts that cannot affect a caller: the names of parameters, the
//! lifetimes other than `'static`, and the modules through which a type is named.

use syn::{
    Expr, FnArg, GenericArgument, Generics, Lifetime, Lit, Path, PathArguments, ReceiverKind, ReturnType,
    Safety, Signature, Type, TypeParamBound, WherePredicate,
};

pub fn list(items: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}

pub fn of_function(function: &Signature) -> String {
    let asyncness = if function.asyncness.is_some() { "async " } else { "" };
    let safety = if matches!(function.safety, Safety::Unsafe(_)) { "unsafe " } else { "" };
    let generics = of_generics(&function.generics);
    let inputs = list(function.inputs.iter().map(parameter));
    format!("{asyncness}{safety}fn{generics}({inputs}){}", output(&function.output))
}

pub fn of_type(written: &Type) -> String {
    match written {
        Type::Array(array) => format!("[{}; {}]", of_type(&array.elem), constant(&array.len)),
        Type::FnPtr(function) => {
            let inputs = list(function.inputs.iter().map(|input| of_type(&input.ty)));
            format!("fn({inputs}){}", output(&function.output))
        }
        Type::ImplTrait(opaque) => format!("impl {}", of_bounds(&opaque.bounds)),
        Type::Never(_) => "!".to_owned(),
        Type::Paren(inner) => of_type(&inner.elem),
        Type::Path(named) => last_segment(&named.path),
        Type::Reference(to) => reference(to.lifetime.as_ref(), to.mutability.is_some(), &of_type(&to.elem)),
        Type::Slice(slice) => format!("[{}]", of_type(&slice.elem)),
        Type::TraitObject(object) => format!("dyn {}", of_bounds(&object.bounds)),
        Type::Tuple(tuple) => format!("({})", list(tuple.elems.iter().map(of_type))),
        _ => "_".to_owned(),
    }
}

pub fn of_generics(generics: &Generics) -> String {
    let bounded =
        |name: String, bounds: String| if bounds.is_empty() { name } else { format!("{name}: {bounds}") };
    let types =
        generics.type_params().map(|param| bounded(param.ident.to_string(), of_bounds(&param.bounds)));
    let constants = generics.const_params().map(|param| format!("const {}", of_type(&param.ty)));
    let predicates = generics.where_clause.iter().flat_map(|clause| &clause.predicates);
    let predicates = predicates.filter_map(|predicate| match predicate {
        WherePredicate::Type(on) => Some(bounded(of_type(&on.bounded_ty), of_bounds(&on.bounds))),
        _ => None,
    });
    in_angle_brackets(list(types.chain(constants).chain(predicates)))
}

pub fn of_bounds<'a>(bounds: impl IntoIterator<Item = &'a TypeParamBound>) -> String {
    let printed = bounds.into_iter().filter_map(|bound| match bound {
        TypeParamBound::Trait(bound) if bound.maybe.is_some() => {
            Some(format!("?{}", last_segment(&bound.path)))
        }
        TypeParamBound::Trait(bound) => Some(last_segment(&bound.path)),
        TypeParamBound::Lifetime(lifetime) => if_static(lifetime),
        _ => None,
    });
    Vec::from_iter(printed).join(" + ")
}

fn parameter(parameter: &FnArg) -> String {
    match parameter {
        FnArg::Typed(typed) => of_type(&typed.ty),
        FnArg::Receiver(receiver) => match &receiver.kind {
            ReceiverKind::Reference(_, lifetime, mutability) => {
                reference(lifetime.as_ref(), mutability.is_some(), "self")
            }
            ReceiverKind::Typed(_, written) => format!("self: {}", of_type(written)),
            _ => "self".to_owned(),
        },
    }
}

fn output(output: &ReturnType) -> String {
    match output {
        ReturnType::Default => String::new(),
        ReturnType::Type(_, written) => format!(" -> {}", of_type(written)),
    }
}

fn reference(lifetime: Option<&Lifetime>, is_mutable: bool, target: &str) -> String {
    let lifetime = lifetime.and_then(if_static).map(|name| name + " ").unwrap_or_default();
    format!("&{lifetime}{}{target}", if is_mutable { "mut " } else { "" })
}

fn if_static(lifetime: &Lifetime) -> Option<String> {
    (lifetime.ident == "static").then(|| lifetime.to_string())
}

fn last_segment(path: &Path) -> String {
    let segment = path.segments.last().expect("a path has a segment");
    let arguments = match &segment.arguments {
        PathArguments::None => String::new(),
        PathArguments::AngleBracketed(angled) => {
            in_angle_brackets(list(angled.args.iter().filter_map(argument)))
        }
        PathArguments::Parenthesized(call) => {
            format!("({}){}", list(call.inputs.iter().map(|input| of_type(&input.ty))), output(&call.output))
        }
    };
    format!("{}{arguments}", segment.ident)
}

fn argument(argument: &GenericArgument) -> Option<String> {
    match argument {
        GenericArgument::AssocType(bound) => Some(format!("{} = {}", bound.ident, of_type(&bound.ty))),
        GenericArgument::Const(value) => Some(constant(value)),
        GenericArgument::Lifetime(lifetime) => if_static(lifetime),
        GenericArgument::Type(written) => Some(of_type(written)),
        _ => None,
    }
}

fn constant(value: &Expr) -> String {
    match value {
        Expr::Lit(syn::ExprLit { lit: Lit::Int(number), .. }) => number.base10_digits().to_owned(),
        Expr::Path(named) => last_segment(&named.path),
        _ => "_".to_owned(),
    }
}

fn in_angle_brackets(list: String) -> String {
    if list.is_empty() { list } else { format!("<{list}>") }
}
