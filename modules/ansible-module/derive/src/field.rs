//! Turns a struct field into an option, based on its name, type, doc comment and `#[option(…)]` attributes.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::ext::IdentExt;
use syn::meta::ParseNestedMeta;
use syn::{Attribute, Error, Expr, ExprLit, GenericArgument, Ident, Lit, LitStr, PathArguments, Type};

/// A parsed struct field. Its type has the form `Option<Vec<T>>`, where the `Option` and the `Vec` may each be omitted.
pub struct Field<'a> {
    ident: &'a Ident,
    name: String,
    description: Vec<String>,
    is_optional: bool,
    is_list: bool,
    element: &'a Type,
    kind: Option<Ident>,
    choices: Option<Expr>,
    options: Option<Expr>,
    like: Option<Expr>,
    /// The `Opt` builder calls that the remaining attributes translate to.
    builder_calls: Vec<TokenStream>,
}

impl<'a> Field<'a> {
    pub fn parse(field: &'a syn::Field) -> syn::Result<Self> {
        let ident = field
            .ident
            .as_ref()
            .ok_or_else(|| Error::new_spanned(field, "an option must be a named field"))?;
        let (is_optional, inner) = unwrap_type(&field.ty, "Option");
        let (is_list, element) = unwrap_type(inner, "Vec");
        let mut parsed = Self {
            ident,
            name: ident.unraw().to_string(),
            description: paragraphs(&field.attrs),
            is_optional,
            is_list,
            element,
            kind: None,
            choices: None,
            options: None,
            like: None,
            builder_calls: Vec::new(),
        };
        for attribute in field.attrs.iter().filter(|attribute| attribute.path().is_ident("option")) {
            attribute.parse_nested_meta(|meta| parsed.parse_attribute(&meta))?;
        }
        if parsed.like.is_some() != parsed.description.is_empty() {
            return Err(Error::new_spanned(
                ident,
                "an option must have either a doc comment or `like`, but not both",
            ));
        }
        Ok(parsed)
    }

    fn parse_attribute(&mut self, meta: &ParseNestedMeta<'_>) -> syn::Result<()> {
        let key = meta.path.require_ident()?;
        match key.to_string().as_str() {
            "kind" => self.kind = Some(meta.value()?.parse()?),
            "choices" => self.choices = Some(meta.value()?.parse()?),
            "options" => self.options = Some(meta.value()?.parse()?),
            "like" => self.like = Some(meta.value()?.parse()?),
            "no_log" | "not_secret" | "internal" => self.builder_calls.push(quote!(.#key())),
            "aliases" | "range" | "max_items" | "shorthand" | "version_added" => {
                let value: Expr = meta.value()?.parse()?;
                self.builder_calls.push(quote!(.#key(#value)));
            }
            "default" => self.builder_calls.push(match meta.value()?.parse()? {
                Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => quote!(.default_text(#text)),
                other => {
                    let json = json(&other);
                    quote!(.default(#json))
                }
            }),
            _ => return Err(meta.error("unknown attribute: see the `Options` trait for the supported ones")),
        }
        Ok(())
    }

    /// Generates the expression that builds the field's `Opt`.
    pub fn option(&self) -> TokenStream {
        let Self { name, description, element, builder_calls, .. } = self;
        let kind = match (&self.kind, &self.choices, &self.options) {
            (Some(kind), ..) => Some(quote!(#kind)),
            (_, Some(_), _) => Some(quote!(Str)),
            (.., Some(_)) => Some(quote!(Dict)),
            _ => None,
        };
        let constructor = match kind {
            Some(kind) => quote!(new(#name, ::ansible_module::Kind::#kind, &[#(#description),*])),
            None => quote!(of::<#element>(#name, &[#(#description),*])),
        };
        let (choices, options, like) = (self.choices.iter(), self.options.iter(), self.like.iter());
        let list = self.is_list.then(|| quote!(.list()));
        let required = (!self.is_optional).then(|| quote!(.required_without_default()));
        quote! {
            ::ansible_module::Opt::#constructor #(.choices(&#choices))* #(.options(#options))* #list #(.like(#like))* #(#builder_calls)* #required
        }
    }

    /// Generates a pair of the option's name and the part of its value that range checks need.
    pub fn numbers(&self) -> TokenStream {
        let Self { name, ident, .. } = self;
        let value = match (&self.kind, &self.choices, &self.options) {
            (None, None, None) => quote!(::ansible_module::OptionType::numbers(&self.#ident)),
            (None, None, Some(_)) => quote!(::ansible_module::derived::json!(self.#ident)),
            _ => quote!(::ansible_module::derived::Value::Null),
        };
        quote!((#name, #value))
    }
}

/// Returns `(true, T)` if the type is `wrapper<T>`, and otherwise `false` with the unchanged type.
pub fn unwrap_type<'a>(outer: &'a Type, wrapper: &str) -> (bool, &'a Type) {
    if let Type::Path(path) = outer
        && let Some(segment) = path.path.segments.last().filter(|segment| segment.ident == wrapper)
        && let PathArguments::AngleBracketed(arguments) = &segment.arguments
        && let Some(GenericArgument::Type(inner)) = arguments.args.first()
    {
        return (true, inner);
    }
    (false, outer)
}

/// Converts a literal to JSON text. Numbers, booleans, strings and lists of them have the same syntax in Rust and JSON.
pub fn json(value: &Expr) -> String {
    match value {
        Expr::Array(list) => format!("[{}]", list.elems.iter().map(json).collect::<Vec<_>>().join(", ")),
        other => other.to_token_stream().to_string(),
    }
}

/// Splits the doc comment into paragraphs at empty lines.
pub fn paragraphs(attributes: &[Attribute]) -> Vec<String> {
    let comments = attributes.iter().filter(|attribute| attribute.path().is_ident("doc"));
    let lines: Vec<String> = comments
        .filter_map(|comment| {
            syn::parse2::<LitStr>(comment.meta.require_name_value().ok()?.value.to_token_stream()).ok()
        })
        .map(|line| line.value().trim().to_owned())
        .collect();
    lines.split(String::is_empty).filter(|lines| !lines.is_empty()).map(|lines| lines.join(" ")).collect()
}
