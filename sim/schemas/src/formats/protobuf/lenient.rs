//! Removes what `protoc` refuses and Confluent's registry ignores: unknown imports, and custom options.
//! Neither affects how a record is encoded, unless a field needs a type from the import, which is still an error.

use std::collections::BTreeSet;

use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};

/// A macro, because each kind of element has its own options type, and these share no trait.
macro_rules! remove_custom_options {
    ($elements:expr) => {
        for element in $elements {
            if let Some(options) = &mut element.options {
                options
                    .uninterpreted_option
                    .retain(|option| option.name.iter().all(|part| !part.is_extension));
            }
        }
    };
}

pub(super) fn simplify(file: &mut FileDescriptorProto, is_known: impl Fn(&str) -> bool) {
    let public = core::mem::take(&mut file.public_dependency);
    let mut seen = BTreeSet::new();
    for (import, index) in core::mem::take(&mut file.dependency).into_iter().zip(0..) {
        if is_known(&import) && seen.insert(import.clone()) {
            if public.contains(&index) {
                file.public_dependency.push(file.dependency.len() as i32);
            }
            file.dependency.push(import);
        }
    }
    file.weak_dependency.clear();
    file.message_type.iter_mut().for_each(simplify_message);
    simplify_enums(&mut file.enum_type);
    remove_custom_options!(file.service.iter_mut().flat_map(|service| &mut service.method));
    remove_custom_options!(&mut file.service);
    remove_custom_options!(&mut file.extension);
    remove_custom_options!(core::iter::once(file));
}

fn simplify_message(message: &mut DescriptorProto) {
    message.nested_type.iter_mut().for_each(simplify_message);
    simplify_enums(&mut message.enum_type);
    remove_custom_options!(message.field.iter_mut().chain(&mut message.extension));
    remove_custom_options!(&mut message.oneof_decl);
    remove_custom_options!(core::iter::once(message));
}

fn simplify_enums(enums: &mut [EnumDescriptorProto]) {
    remove_custom_options!(enums.iter_mut().flat_map(|definition| &mut definition.value));
    remove_custom_options!(enums);
}
