//! Implements `#[derive(Field)]`. A struct is its fields in order. An enum is the position of its
//! variant in one byte, and then the variant's fields.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::ext::IdentExt;
use syn::{Data, DeriveInput, Error, Fields, Ident, Member, Result, parse_quote};

use crate::{renamed, row};

pub(crate) fn expand(input: &DeriveInput) -> Result<TokenStream> {
    let (name, sdk) = (&input.ident, quote!(::outboard_sdk::rows));
    let variants: Vec<(Option<&Ident>, &Fields)> = match &input.data {
        Data::Struct(data) => vec![(None, &data.fields)],
        Data::Enum(data) if (1..=256).contains(&data.variants.len()) => {
            data.variants.iter().map(|variant| (Some(&variant.ident), &variant.fields)).collect()
        }
        Data::Enum(_) | Data::Union(_) => {
            return Err(Error::new(name.span(), "a field is a struct, or an enum with 1 to 256 variants"));
        }
    };
    let (mut writes, mut reads) = (Vec::new(), Vec::new());
    for ((variant, fields), position) in variants.iter().zip(0..=u8::MAX) {
        let members: Vec<Member> = fields.members().collect();
        let path = variant.map_or_else(|| quote!(Self), |variant| quote!(Self::#variant));
        let values: Vec<Ident> = (0..members.len()).map(|place| format_ident!("field_{place}")).collect();
        let tag = variant.map(|_| quote!(out.push(#position);));
        writes.push(quote! {
            #path { #(#members: #values),* } => { #tag #(#sdk::Field::write(#values, out, encoding);)* }
        });
        let read = quote!(::core::option::Option::Some(#path { #(#members: #sdk::Field::read(input, encoding)?),* }));
        reads.push(if variant.is_some() { quote!(#position => #read,) } else { read });
    }
    let mut notation = notation(&input.data)?;
    for (_, fields) in &variants {
        notation.extend(renamed::of_fields(fields)?);
    }
    if let Data::Enum(data) = &input.data {
        let names: Vec<_> = data.variants.iter().map(|variant| (Some(&variant.ident), &variant.attrs[..])).collect();
        notation.extend(renamed::among(&names)?);
    }
    let read = match input.data {
        Data::Struct(_) => quote!(#(#reads)*),
        Data::Enum(_) | Data::Union(_) => {
            quote!(match <u8 as #sdk::Field>::read(input, encoding)? { #(#reads)* _ => ::core::option::Option::None })
        }
    };
    let [hash, first_hash] = [false, true].map(|is_first| hash(&input.data, is_first));
    let mut generics = input.generics.clone();
    generics.type_params_mut().for_each(|parameter| parameter.bounds.push(parse_quote!(#sdk::Field)));
    let (parameters, arguments, conditions) = generics.split_for_impl();
    Ok(quote! {
        #[automatically_derived]
        #[allow(unused_variables, unreachable_patterns)]
        impl #parameters #sdk::Field for #name #arguments #conditions {
            const HASH: u64 = #hash;
            const FIRST_HASH: u64 = #first_hash;

            fn describe(out: &mut ::std::string::String) { #notation }

            fn write(&self, out: &mut ::std::vec::Vec<u8>, encoding: #sdk::Encoding) {
                match self { #(#writes)* }
            }

            fn read(input: &mut &[u8], encoding: #sdk::Encoding) -> ::core::option::Option<Self> { #read }
        }
    })
}

/// The hash of a type with its present names, or with its first ones. It is stored, so it must not
/// change between versions of the SDK.
fn hash(data: &Data, is_first: bool) -> TokenStream {
    let name = |own: &Ident, attributes| {
        renamed::first_name(attributes).filter(|_| is_first).as_ref().unwrap_or(own).unraw().to_string()
    };
    let variants = match data {
        Data::Struct(data) => vec![(String::new(), &data.fields)],
        Data::Enum(data) => data.variants.iter().map(|it| (name(&it.ident, &it.attrs), &it.fields)).collect(),
        Data::Union(_) => Vec::new(),
    };
    let (sdk, constant) = (quote!(::outboard_sdk::rows), if is_first { quote!(FIRST_HASH) } else { quote!(HASH) });
    let (mut description, mut hashes) = (String::new(), Vec::new());
    for (variant, fields) in variants {
        description += &format!("|{variant}");
        for (position, syn::Field { ident, attrs, ty, .. }) in fields.iter().enumerate() {
            description += &format!(" {}", ident.as_ref().map_or(position.to_string(), |own| name(own, attrs)));
            hashes.push(quote!(<#ty as #sdk::Field>::#constant));
        }
    }
    quote!(#sdk::type_hash(#description, &[#(#hashes),*]))
}

/// Statements that append `struct{a:u64}` or `enum{Open,Paid{0:u64}}`.
fn notation(data: &Data) -> Result<TokenStream> {
    let mut statements = TokenStream::new();
    match data {
        Data::Struct(data) => {
            statements.extend(quote!(out.push_str("struct");));
            statements.extend(members(&data.fields)?);
        }
        Data::Enum(data) => {
            for (position, variant) in data.variants.iter().enumerate() {
                let label = format!("{}{}", if position == 0 { "enum{" } else { "," }, variant.ident.unraw());
                statements.extend(quote!(out.push_str(#label);));
                statements.extend(renamed::earlier_names(&variant.attrs)?);
                statements.extend(members(&variant.fields)?);
            }
            statements.extend(quote!(out.push('}');));
        }
        Data::Union(_) => {}
    }
    Ok(statements)
}

/// Statements that append `{a:u64}`.
fn members(fields: &Fields) -> Result<TokenStream> {
    let mut statements = quote!(out.push('{'););
    for (position, syn::Field { ident, attrs, ty: kind, .. }) in fields.iter().enumerate() {
        let name = ident.as_ref().map_or(position.to_string(), |name| name.unraw().to_string());
        let label = format!("{}{name}", if position == 0 { "" } else { "," });
        statements.extend(quote!(out.push_str(#label);));
        statements.extend(renamed::earlier_names(attrs)?);
        if let Some(added) = attrs.iter().find(|attribute| attribute.path().is_ident("added")) {
            if ident.is_none() {
                return Err(Error::new_spanned(added, "only a field with a name can be added"));
            }
            let default = row::default(added)?;
            statements.extend(quote!(::outboard_sdk::describe::member_default::<#kind>(out, #default);));
        }
        statements.extend(quote!(::outboard_sdk::describe::field::<#kind>(out, ":", ::core::option::Option::None);));
    }
    Ok(quote!(#statements out.push('}');))
}
