//! Turns a struct into the documentation of a result and, for `Returns`, into its JSON. Both come from the same parsed
//! fields, so they have the same keys.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::ext::IdentExt;
use syn::meta::ParseNestedMeta;
use syn::{Attribute, Data, DeriveInput, Error, Expr, ExprLit, Ident, Lit, LitStr, Token, Type};

use crate::field::{json, paragraphs, unwrap_type};

/// Expands `#[derive(Documented)]`.
pub fn documented(input: &DeriveInput) -> syn::Result<TokenStream> {
    parse_attributes(&input.attrs, "serde", |key, meta| match key {
        "default" | "deny_unknown_fields" => skip_value(meta),
        _ => Err(meta.error("`Documented` cannot tell how this attribute changes the keys")),
    })?;
    Ok(documentation(&input.ident, &parse_fields(input, "serde")?, &quote!(::result_docs)))
}

/// Expands `#[derive(Returns)]`.
pub fn returns(input: &DeriveInput) -> syn::Result<TokenStream> {
    let (mut shared, mut returned) = (quote!(()), quote!(None));
    parse_attributes(&input.attrs, "result", |key, meta| {
        match key {
            "shared" => shared = meta.value()?.parse::<Type>()?.into_token_stream(),
            "returned" => returned = meta.value()?.parse().map(|text: Expr| quote!(Some(#text)))?,
            _ => return Err(meta.error("unknown attribute: see the `Returns` trait for the supported ones")),
        }
        Ok(())
    })?;
    let (name, fields) = (&input.ident, parse_fields(input, "result")?);
    let documentation = documentation(name, &fields, &quote!(::ansible_module));
    let entries = fields.iter().map(Field::entry);
    Ok(quote! {
        #documentation

        impl ::ansible_module::Returns for #name {
            type Shared = #shared;
            const SHARED_RETURNED: Option<&'static str> = #returned;
        }

        impl ::ansible_module::derived::Serialize for #name {
            fn serialize<S: ::ansible_module::derived::Serializer>(&self, to: S) -> ::core::result::Result<S::Ok, S::Error> {
                use ::ansible_module::derived::{Serialize, merge, to_value};
                Serialize::serialize(&merge(&mut [#(#entries),*]), to)
            }
        }
    })
}

/// A parsed field of a result.
struct Field<'a> {
    ident: &'a Ident,
    /// The key in the result, or `None` if the field is flattened.
    key: Option<String>,
    is_skipped: bool,
    /// Whether `None` omits the key. Otherwise it is returned as null.
    is_conditional: bool,
    documented_type: Type,
    kind: Option<Ident>,
    description: Vec<String>,
    /// The other members of the field's documentation.
    members: Vec<TokenStream>,
}

/// Parses the fields. `serialiser` names the attribute that renames, skips and flattens them.
fn parse_fields<'a>(input: &'a DeriveInput, serialiser: &str) -> syn::Result<Vec<Field<'a>>> {
    let Data::Struct(data) = &input.data else {
        return Err(Error::new_spanned(&input.ident, "a result must be a struct"));
    };
    let mut fields =
        data.fields.iter().map(|field| Field::parse(field, serialiser)).collect::<syn::Result<Vec<_>>>()?;
    fields.retain(|field| !field.is_skipped);
    Ok(fields)
}

impl<'a> Field<'a> {
    fn parse(field: &'a syn::Field, serialiser: &str) -> syn::Result<Self> {
        let ident = field.ident.as_ref().ok_or_else(|| Error::new_spanned(field, "a field must be named"))?;
        let (is_optional, inner) = unwrap_type(&field.ty, "Option");
        let mut parsed = Self {
            ident,
            key: Some(ident.unraw().to_string()),
            is_skipped: false,
            is_conditional: false,
            documented_type: unwrap_type(inner, "Option").1.clone(),
            kind: None,
            description: paragraphs(&field.attrs),
            members: Vec::new(),
        };
        parse_attributes(&field.attrs, "result", |key, meta| {
            let member = meta.path.clone();
            match key {
                "flatten" if serialiser == "result" => parsed.key = None,
                "kind" => parsed.kind = Some(meta.value()?.parse()?),
                "internal" => parsed.members.push(quote!(is_internal: true)),
                "like" => parsed.documented_type = meta.value()?.parse()?,
                "returned" | "version_added" | "sample" => {
                    let text = match meta.value()?.parse()? {
                        text @ (Expr::Lit(ExprLit { lit: Lit::Str(_), .. }) | Expr::Path(_)) => quote!(#text),
                        other => json(&other).into_token_stream(),
                    };
                    parsed.members.push(quote!(#member: Some(#text)));
                    parsed.is_conditional |= key == "returned";
                }
                _ => {
                    return Err(
                        meta.error("unknown attribute: see the `Documented` trait for the supported ones")
                    );
                }
            }
            Ok(())
        })?;
        if serialiser == "serde" {
            parse_attributes(&field.attrs, "serde", |key, meta| {
                match key {
                    "flatten" => parsed.key = None,
                    "rename" => parsed.key = Some(meta.value()?.parse::<LitStr>()?.value()),
                    "skip" | "skip_serializing" => parsed.is_skipped = true,
                    _ => skip_value(meta)?,
                }
                Ok(())
            })?;
        }
        parsed.is_conditional = is_optional && (parsed.is_conditional || parsed.key.is_none());
        if parsed.key.is_some() && !parsed.is_skipped && parsed.description.is_empty() {
            return Err(Error::new_spanned(ident, "a result field must have a doc comment"));
        }
        Ok(parsed)
    }

    /// Generates the expression that builds the field's documentation. `docs` is the path of the crate that has its type.
    fn documentation(&self, docs: &TokenStream) -> TokenStream {
        let Self { documented_type, description, members, .. } = self;
        let name = self.key.iter();
        let rest = match (&self.kind, unwrap_type(documented_type, "Vec").0) {
            (None, _) => quote!(..#docs::Field::of::<#documented_type>()),
            (Some(kind), true) => quote!(elements: Some(#docs::Kind::#kind), ..#docs::Field::of::<Vec<()>>()),
            (Some(kind), false) => quote!(kind: #docs::Kind::#kind, ..#docs::Field::of::<()>()),
        };
        quote!(#docs::Field { #(name: Some(#name),)* description: &[#(#description),*], #(#members,)* #rest })
    }

    /// Generates the field's entry for `merge`.
    fn entry(&self) -> TokenStream {
        let ident = self.ident;
        let key = self.key.as_ref().map_or(quote!(None), |key| quote!(Some(#key)));
        if self.is_conditional {
            quote!((#key, match &self.#ident { Some(value) => Some(to_value(value)), None => None }))
        } else {
            quote!((#key, Some(to_value(&self.#ident))))
        }
    }
}

fn documentation(name: &Ident, fields: &[Field<'_>], docs: &TokenStream) -> TokenStream {
    let fields = fields.iter().map(|field| field.documentation(docs));
    quote! {
        impl #docs::Documented for #name {
            const KIND: #docs::Kind = #docs::Kind::Dict;
            const FIELDS: &'static [#docs::Field] = &[#(#fields),*];
        }
    }
}

/// Calls `parse` with the key of each entry in the attributes that have this name.
fn parse_attributes(
    attributes: &[Attribute],
    name: &str,
    mut parse: impl FnMut(&str, &ParseNestedMeta<'_>) -> syn::Result<()>,
) -> syn::Result<()> {
    let mut attributes = attributes.iter().filter(|attribute| attribute.path().is_ident(name));
    attributes.try_for_each(|attribute| {
        attribute.parse_nested_meta(|meta| parse(&meta.path.require_ident()?.to_string(), &meta))
    })
}

fn skip_value(meta: &ParseNestedMeta<'_>) -> syn::Result<()> {
    if meta.input.peek(Token![=]) {
        meta.value()?.parse::<Expr>()?;
    }
    Ok(())
}
