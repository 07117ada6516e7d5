//! Implements the derive macros for options and results. Their usage is documented on the traits `Options` and `Returns`
//! in `ansible-module`, and `Documented` in `result-docs`.

mod field;
mod result;

use proc_macro::TokenStream;
use quote::quote;
use syn::{Data, DeriveInput, Error, LitStr, Variant, parse_macro_input};

use field::Field;

/// Derives the option table of a struct, with one option for each field.
#[proc_macro_derive(Options, attributes(option))]
pub fn options(input: TokenStream) -> TokenStream {
    expand_options(&parse_macro_input!(input as DeriveInput)).unwrap_or_else(Error::into_compile_error).into()
}

/// Derives the choices of an enum: its variant names in snake case, followed by their `#[serde(alias = "…")]` values.
#[proc_macro_derive(Choices, attributes(option))]
pub fn choices(input: TokenStream) -> TokenStream {
    expand_choices(&parse_macro_input!(input as DeriveInput)).unwrap_or_else(Error::into_compile_error).into()
}

/// Derives the documentation of a struct that serde serialises.
#[proc_macro_derive(Documented, attributes(result))]
pub fn documented(input: TokenStream) -> TokenStream {
    result::documented(&parse_macro_input!(input as DeriveInput))
        .unwrap_or_else(Error::into_compile_error)
        .into()
}

/// Derives both the documentation and the JSON of a module's result.
#[proc_macro_derive(Returns, attributes(result))]
pub fn returns(input: TokenStream) -> TokenStream {
    result::returns(&parse_macro_input!(input as DeriveInput))
        .unwrap_or_else(Error::into_compile_error)
        .into()
}

fn expand_options(input: &DeriveInput) -> syn::Result<proc_macro2::TokenStream> {
    let name = &input.ident;
    let Data::Struct(data) = &input.data else {
        return Err(Error::new_spanned(name, "`Options` can only be derived for a struct"));
    };
    let fields = data.fields.iter().map(Field::parse).collect::<syn::Result<Vec<_>>>()?;
    let options = fields.iter().map(Field::option);
    let numbers = fields.iter().map(Field::numbers);
    Ok(quote! {
        impl ::ansible_module::Options for #name {
            const OPTIONS: &'static [::ansible_module::Opt] = &[#(#options),*];
        }

        impl ::ansible_module::OptionType for #name {
            const KIND: ::ansible_module::Kind = ::ansible_module::Kind::Dict;
            const SUBOPTIONS: &'static [::ansible_module::Opt] = <Self as ::ansible_module::Options>::OPTIONS;

            fn numbers(&self) -> ::ansible_module::derived::Value {
                ::ansible_module::derived::mapping(vec![#(#numbers),*])
            }
        }
    })
}

fn expand_choices(input: &DeriveInput) -> syn::Result<proc_macro2::TokenStream> {
    let name = &input.ident;
    let Data::Enum(data) = &input.data else {
        return Err(Error::new_spanned(name, "`Choices` can only be derived for an enum"));
    };
    let (mut choices, mut internal, mut former) = (Vec::new(), Vec::new(), Vec::new());
    for variant in &data.variants {
        let choice = snake_case(&variant.ident.to_string());
        if is_internal(variant)? {
            internal.push(choice.clone());
        }
        choices.push(choice);
        former.extend(aliases(variant)?);
    }
    Ok(quote! {
        impl ::ansible_module::OptionType for #name {
            const KIND: ::ansible_module::Kind = ::ansible_module::Kind::Str;
            const CHOICES: &'static [&'static str] = &[#(#choices,)* #(#former),*];
            const INTERNAL_CHOICES: &'static [&'static str] = &[#(#internal,)* #(#former),*];
        }
    })
}

fn is_internal(variant: &Variant) -> syn::Result<bool> {
    let Some(attribute) = variant.attrs.iter().find(|attribute| attribute.path().is_ident("option")) else {
        return Ok(false);
    };
    attribute.parse_nested_meta(|meta| {
        if meta.path.is_ident("internal") {
            Ok(())
        } else {
            Err(meta.error("the only option attribute that a choice supports is `internal`"))
        }
    })?;
    Ok(true)
}

/// Returns the other values that serde accepts for a variant.
fn aliases(variant: &Variant) -> syn::Result<Vec<String>> {
    let mut aliases = Vec::new();
    for attribute in variant.attrs.iter().filter(|attribute| attribute.path().is_ident("serde")) {
        attribute.parse_nested_meta(|meta| {
            if !meta.path.is_ident("alias") {
                return Err(meta.error("the only serde attribute that a choice supports is `alias`"));
            }
            let alias: LitStr = meta.value()?.parse()?;
            aliases.push(alias.value());
            Ok(())
        })?;
    }
    Ok(aliases)
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for character in name.chars() {
        if character.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.extend(character.to_lowercase());
    }
    snake
}
