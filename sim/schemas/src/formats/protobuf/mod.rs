//! Protocol Buffers. The payload starts with the indexes that locate its message type in the `.proto` file.

mod built_in;
mod lenient;

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::{self, decode_varint, encode_varint};
use prost_reflect::prost_types::DescriptorProto;
use prost_reflect::{
    DynamicMessage, FileDescriptor, Kind, MessageDescriptor, ReflectMessage as _, SerializeOptions, Value as Field,
};
use protox::file::{File, FileResolver};
use serde_json::Value;

use crate::codec::{Codec, Encode, Imports};

/// The registry's name for a schema's own file.
const ROOT: &str = "default";
/// A field number that Protobuf reserves, so that no message has it.
const UNUSED_FIELD: u32 = 19_999;

pub(super) struct Protobuf {
    file: FileDescriptor,
    canonical: String,
}

impl Protobuf {
    pub fn parse(text: &str, imports: &Imports<'_>) -> Result<Protobuf, String> {
        let files = imports.iter().copied().chain([(ROOT, text)]);
        let texts = BTreeMap::from_iter(files.map(|(name, text)| (name.to_owned(), text.to_owned())));
        let compile = |is_lenient| {
            Files {
                texts: texts.clone(),
                is_lenient,
            }
            .compile()
        };
        // Only the error's `Debug` output has the line and column.
        let describe = |error: &protox::Error| format!("{error:?}").replacen(&format!("{ROOT}:"), "line ", 1);
        let file = compile(false).or_else(|strict| {
            compile(true).map_err(|error| {
                // Lenient mode drops a missing import, and then fails on its types, so report the import too.
                if strict.is_file_not_found() {
                    format!("{}; {}", describe(&error), describe(&strict))
                } else {
                    describe(&error)
                }
            })
        })?;
        if let Some(entry) = file.parent_pool().all_messages().find(is_invalid_map_entry) {
            return Err(format!("`{}` is not a valid entry of a map", entry.full_name()));
        }
        let mut descriptor = file.file_descriptor_proto().clone();
        descriptor.source_code_info = None;
        descriptor.message_type.iter_mut().for_each(remove_json_names);
        Ok(Protobuf {
            file,
            canonical: STANDARD.encode(descriptor.encode_to_vec()),
        })
    }

    fn message(&self, name: Option<&str>) -> Result<MessageDescriptor, String> {
        let Some(name) = name else {
            return self
                .file
                .messages()
                .next()
                .ok_or_else(|| "it has no message".to_owned());
        };
        let names = [name.to_owned(), format!("{}.{name}", self.file.package_name())];
        let mut found = names
            .iter()
            .filter_map(|name| self.file.parent_pool().get_message_by_name(name));
        let found = found.find(|message| message.parent_file() == self.file && !message.is_map_entry());
        found.ok_or_else(|| format!("it has no message `{name}`"))
    }
}

/// Detects a malformed map entry, which `prost-reflect` accepts but then panics on at the first record.
fn is_invalid_map_entry(message: &MessageDescriptor) -> bool {
    let kind = |number| {
        Some(
            message
                .get_field(number)
                .filter(|field| !field.is_list() && !field.is_map())?
                .kind(),
        )
    };
    let has_key = !matches!(
        kind(1),
        None | Some(Kind::Double | Kind::Float | Kind::Bytes | Kind::Message(_) | Kind::Enum(_))
    );
    message.is_map_entry() && !(has_key && kind(2).is_some())
}

/// Removes `json_name`, since only some compilers write it.
fn remove_json_names(message: &mut DescriptorProto) {
    message.field.iter_mut().for_each(|field| field.json_name = None);
    message.nested_type.iter_mut().for_each(remove_json_names);
}

impl Codec for Protobuf {
    fn canonical(&self) -> &str {
        &self.canonical
    }

    fn encoder(self: Arc<Self>, message: Option<&str>) -> Result<Encode, String> {
        let descriptor = self.message(message)?;
        // A descriptor path alternates field numbers and indexes. Keep only the indexes.
        let mut indexes = Vec::from_iter(descriptor.path().iter().skip(1).step_by(2).map(|index| *index as u64));
        if indexes == [0] {
            indexes.clear();
        }
        indexes.insert(0, indexes.len() as u64);
        Ok(Arc::new(move |value, out| {
            let message = DynamicMessage::deserialize(descriptor.clone(), value).map_err(|error| error.to_string())?;
            // The indexes are zigzag-encoded.
            indexes.iter().for_each(|index| encode_varint(index << 1, out));
            out.extend(encode(&message)?);
            Ok(())
        }))
    }

    fn decode(&self, mut payload: &[u8]) -> Option<Value> {
        let mut next = || Some(decode_varint(&mut payload).ok().filter(|zigzag| zigzag & 1 == 0)? as usize >> 1);
        let count = next()?;
        let mut descriptor = self.file.messages().nth(if count == 0 { 0 } else { next()? })?;
        for _ in 1..count {
            let child = descriptor.child_messages().nth(next()?)?;
            descriptor = child;
        }
        Some(json(&DynamicMessage::decode(descriptor, payload).ok()?))
    }

    fn padding(&self, size: usize) -> Vec<u8> {
        let mut field = Vec::new();
        encoding::bytes::encode(UNUSED_FIELD, &vec![b' '; size], &mut field);
        field
    }
}

/// Converts a message to JSON. A field without a JSON form, such as an `Any` of an unknown type, is omitted, so that
/// the other fields can still be matched.
fn json(message: &DynamicMessage) -> Value {
    let options = SerializeOptions::new()
        .use_proto_field_name(true)
        .skip_default_fields(false)
        .stringify_64_bit_integers(false);
    let convert = |message: &DynamicMessage| message.serialize_with_options(serde_json::value::Serializer, &options);
    convert(message).unwrap_or_else(|_| {
        let mut rest = DynamicMessage::new(message.descriptor());
        for (field, value) in message.fields() {
            if rest.try_set_field(&field, value.clone()).is_ok() && convert(&rest).is_err() {
                rest.clear_field(&field);
            }
        }
        convert(&rest).unwrap_or_default()
    })
}

/// Encodes field by field, because `prost-reflect` writes maps in random order.
fn encode(message: &DynamicMessage) -> Result<Vec<u8>, String> {
    if let Some(field) = message
        .descriptor()
        .fields()
        .find(|field| field.is_required() && !message.has_field(field))
    {
        return Err(format!("`{}` is missing, and is required", field.name()));
    }
    let (mut out, mut plain) = (Vec::new(), message.clone());
    for (field, value) in message.fields().filter(|(field, _)| !field.is_group()) {
        let Kind::Message(kind) = field.kind() else { continue };
        let nested: Vec<DynamicMessage> = match value {
            Field::Map(entries) => Vec::from_iter(BTreeMap::from_iter(entries).into_iter().map(|(key, value)| {
                let mut entry = DynamicMessage::new(kind.clone());
                entry.set_field(&kind.map_entry_key_field(), key.clone().into());
                entry.set_field(&kind.map_entry_value_field(), value.clone());
                entry
            })),
            Field::List(items) => items.iter().filter_map(Field::as_message).cloned().collect(),
            one => one.as_message().into_iter().cloned().collect(),
        };
        for message in &nested {
            encoding::bytes::encode(field.number(), &encode(message)?, &mut out);
        }
        plain.clear_field(&field);
    }
    Ok([plain.encode_to_vec(), out].concat())
}

/// Resolves imports from schemas in memory, keyed by import name. Never opens a file.
struct Files {
    texts: BTreeMap<String, String>,
    is_lenient: bool,
}

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let Some(text) = self.texts.get(name) else {
            return built_in::open(name);
        };
        let file = Files::parse(name, text)?;
        if !self.is_lenient {
            return Ok(file);
        }
        let mut descriptor = file.file_descriptor_proto().clone();
        lenient::simplify(&mut descriptor, |import| {
            self.texts.contains_key(import) || built_in::open(import).is_ok()
        });
        Ok(File::from_file_descriptor_proto(descriptor))
    }
}

impl Files {
    fn compile(self) -> Result<FileDescriptor, protox::Error> {
        let mut compiler = protox::Compiler::with_file_resolver(self);
        compiler.open_file(ROOT)?;
        Ok(compiler
            .descriptor_pool()
            .get_file_by_name(ROOT)
            .expect("it was compiled"))
    }

    fn parse(name: &str, text: &str) -> Result<File, protox::Error> {
        let Ok(mut descriptor) = STANDARD.decode(text) else {
            return File::from_source(name, text);
        };
        // Override the file's name by appending field 1, since the last value of a field wins.
        encoding::string::encode(1, &name.to_owned(), &mut descriptor);
        let file = File::decode_file_descriptor_proto(&descriptor[..]).map_err(protox::Error::new)?;
        match file.file_descriptor_proto().syntax.as_deref() {
            None | Some("proto2" | "proto3") => Ok(file),
            // Reject this here, because the Protobuf library panics while reporting an unknown syntax.
            Some(_) => Err(protox::Error::new("its syntax is neither proto2 nor proto3")),
        }
    }
}
