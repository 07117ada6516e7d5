//! One field as an option: what its name, type, doc comment and `#[option(…)]` say.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::ext::IdentExt;
use syn::meta::ParseNestedMeta;
use syn::{Attribute, Error, Expr, ExprLit, GenericArgument, Ident, Lit, LitStr, PathArguments, Type};

/// A field of the type `Option<Vec<T>>` or `OrDefault<Vec<T>>`, with or without each of the two layers.
pub struct Field<'a> {
    ident: &'a Ident,
    name: String,
    description: Vec<String>,
    is_optional: bool,
    is_or_default: bool,
    is_list: bool,
    element: &'a Type,
    kind: Option<Ident>,
    choices: Option<Expr>,
    options: Option<Expr>,
    like: Option<Expr>,
    /// Calls of the builders of `Opt`.
    rest: Vec<TokenStream>,
}

impl<'a> Field<'a> {
    pub fn read(field: &'a syn::Field) -> syn::Result<Self> {
        let ident =
            field.ident.as_ref().ok_or_else(|| Error::new_spanned(field, "an option needs a name"))?;
        let (is_optional, inner) = peel(&field.ty, "Option");
        let (is_or_default, inner) = peel(inner, "OrDefault");
        let (is_list, element) = peel(inner, "Vec");
        let mut read = Self {
            ident,
            name: ident.unraw().to_string(),
            description: paragraphs(&field.attrs),
            is_optional,
            is_or_default,
            is_list,
            element,
            kind: None,
            choices: None,
            options: None,
            like: None,
            rest: Vec::new(),
        };
        for attribute in field.attrs.iter().filter(|attribute| attribute.path().is_ident("option")) {
            attribute.parse_nested_meta(|meta| read.take(&meta))?;
        }
        if read.like.is_some() != read.description.is_empty() {
            return Err(Error::new_spanned(ident, "an option has either a doc comment or `like`"));
        }
        Ok(read)
    }

    fn take(&mut self, meta: &ParseNestedMeta<'_>) -> syn::Result<()> {
        let word = meta.path.require_ident()?;
        match word.to_string().as_str() {
            "kind" => self.kind = Some(meta.value()?.parse()?),
            "choices" => self.choices = Some(meta.value()?.parse()?),
            "options" => self.options = Some(meta.value()?.parse()?),
            "like" => self.like = Some(meta.value()?.parse()?),
            "no_log" | "not_secret" => self.rest.push(quote!(.#word())),
            "range" | "most" | "shorthand" | "version_added" => {
                let value: Expr = meta.value()?.parse()?;
                self.rest.push(quote!(.#word(#value)));
            }
            "default" => self.rest.push(match meta.value()?.parse()? {
                Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => quote!(.default_text(#text)),
                other => {
                    let json = json(&other);
                    quote!(.default(#json))
                }
            }),
            _ => return Err(meta.error("no such attribute: see the trait `Options`")),
        }
        Ok(())
    }

    /// Its `Opt`.
    pub fn option(&self) -> TokenStream {
        let Self { name, description, element, rest, .. } = self;
        let kind = match (&self.kind, &self.choices, &self.options) {
            (Some(kind), ..) => Some(quote!(#kind)),
            (_, Some(_), _) => Some(quote!(Str)),
            (.., Some(_)) => Some(quote!(Dict)),
            _ => None,
        };
        let new = match kind {
            Some(kind) => quote!(new(#name, ::ansible_module::Kind::#kind, &[#(#description),*])),
            None => quote!(of::<#element>(#name, &[#(#description),*])),
        };
        let (choices, options, like) = (self.choices.iter(), self.options.iter(), self.like.iter());
        let list = self.is_list.then(|| quote!(.list()));
        let required = (!self.is_optional).then(|| quote!(.required_without_default()));
        quote! {
            ::ansible_module::Opt::#new #(.choices(&#choices))* #(.options(#options))* #list #(.like(#like))* #(#rest)* #required
        }
    }

    /// Its name, and as much of its value as ranges are about.
    pub fn numbers(&self) -> TokenStream {
        let Self { name, ident, .. } = self;
        let value = match (&self.kind, &self.choices, &self.options) {
            (None, None, None) => quote!(::ansible_module::OptionType::numbers(&self.#ident)),
            (None, None, Some(_)) => quote!(::ansible_module::derived::json!(self.#ident)),
            _ => quote!(::ansible_module::derived::Value::Null),
        };
        quote!((#name, #value))
    }

    /// The statement that tells an `OrDefault` which of the two it is.
    pub fn note_given(&self) -> Option<TokenStream> {
        let Self { name, ident, .. } = self;
        self.is_or_default.then(|| quote!(self.#ident.is_given = given.iter().any(|name| name == #name);))
    }
}

/// Whether the type is `layer<T>`, and then `T`; else the type itself.
fn peel<'a>(of: &'a Type, layer: &str) -> (bool, &'a Type) {
    if let Type::Path(path) = of
        && let Some(last) = path.path.segments.last().filter(|last| last.ident == layer)
        && let PathArguments::AngleBracketed(arguments) = &last.arguments
        && let Some(GenericArgument::Type(inner)) = arguments.args.first()
    {
        return (true, inner);
    }
    (false, of)
}

/// Numbers, booleans, texts and lists of them are written alike in Rust and in JSON.
fn json(value: &Expr) -> String {
    match value {
        Expr::Array(list) => format!("[{}]", list.elems.iter().map(json).collect::<Vec<_>>().join(", ")),
        other => other.to_token_stream().to_string(),
    }
}

/// The doc comment; an empty line ends a paragraph.
fn paragraphs(attributes: &[Attribute]) -> Vec<String> {
    let comments = attributes.iter().filter(|attribute| attribute.path().is_ident("doc"));
    let lines: Vec<String> = comments
        .filter_map(|comment| {
            syn::parse2::<LitStr>(comment.meta.require_name_value().ok()?.value.to_token_stream()).ok()
        })
        .map(|line| line.value().trim().to_owned())
        .collect();
    lines.split(String::is_empty).filter(|lines| !lines.is_empty()).map(|lines| lines.join(" ")).collect()
}
