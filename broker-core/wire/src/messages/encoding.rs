//! Kafka's flexible encoding (KIP-482), which `kafka-protocol` keeps private.

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::protocol::buf::ByteBuf;
use uuid::Uuid;

pub(super) const NO_TAGGED_FIELDS: &[u8] = &[0];

/// A value in a message of a flexible version.
pub(super) trait Field: Sized {
    fn read(buf: &mut impl ByteBuf, version: i16) -> Result<Self>;

    /// Passes the encoded value to `put` in chunks, so that the same code can compute its size without copying.
    fn write(&self, put: &mut dyn FnMut(&[u8]), version: i16);
}

/// Declares structs whose fields are encoded in order. `[2..]` after a name gives the versions that have the field.
macro_rules! structs {
    ($($name:ident { $($field:ident $([$since:literal..])?: $type:ty,)* })*) => {$(
        #[derive(Clone, Default, PartialEq, Debug)]
        pub struct $name {
            $(pub $field: $type,)*
        }

        impl $crate::messages::encoding::Field for $name {
            fn read(buf: &mut impl kafka_protocol::protocol::buf::ByteBuf, version: i16) -> anyhow::Result<Self> {
                let mut value = Self::default();
                $($(if version >= $since)? {
                    value.$field = $crate::messages::encoding::Field::read(buf, version)?;
                })*
                $crate::messages::encoding::skip_tagged_fields(buf)?;
                Ok(value)
            }

            fn write(&self, put: &mut dyn FnMut(&[u8]), version: i16) {
                $($(if version >= $since)? {
                    self.$field.write(put, version);
                })*
                put($crate::messages::encoding::NO_TAGGED_FIELDS);
            }
        }
    )*};
}

/// Implements the traits of `kafka-protocol` for the request of an API.
macro_rules! request {
    ($api:ident $min:literal..=$max:literal: $request:ty => $response:ty) => {
        impl kafka_protocol::protocol::Request for $request {
            const KEY: i16 = kafka_protocol::messages::ApiKey::$api as i16;
            type Response = $response;
        }
        $crate::messages::encoding::message!($request, $min..=$max, header 2);
    };
}

/// Implements the traits of `kafka-protocol` for response types.
macro_rules! responses {
    ($min:literal..=$max:literal: $($response:ty),*) => {
        $($crate::messages::encoding::message!($response, $min..=$max, header 1);)*
    };
}

macro_rules! message {
    ($message:ty, $min:literal..=$max:literal, header $header:literal) => {
        const _: () = {
            use kafka_protocol::protocol::buf::{ByteBuf, ByteBufMut};
            use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, VersionRange};
            use $crate::messages::encoding::Field;

            impl Message for $message {
                const VERSIONS: VersionRange = VersionRange { min: $min, max: $max };
                const DEPRECATED_VERSIONS: Option<VersionRange> = None;
            }

            impl HeaderVersion for $message {
                fn header_version(_: i16) -> i16 {
                    $header
                }
            }

            impl Decodable for $message {
                fn decode<B: ByteBuf>(buf: &mut B, version: i16) -> anyhow::Result<Self> {
                    Self::read(buf, version)
                }
            }

            impl Encodable for $message {
                fn encode<B: ByteBufMut>(&self, buf: &mut B, version: i16) -> anyhow::Result<()> {
                    self.write(&mut |piece| buf.put_slice(piece), version);
                    Ok(())
                }

                fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
                    let mut size = 0;
                    self.write(&mut |piece| size += piece.len(), version);
                    Ok(size)
                }
            }
        };
    };
}

pub(super) use {message, request, responses, structs};

pub(super) fn skip_tagged_fields(buf: &mut impl ByteBuf) -> Result<()> {
    for _ in 0..read_varint(buf)? {
        let _tag = read_varint(buf)?;
        let size = read_varint(buf)?;
        buf.try_get_bytes(size)?;
    }
    Ok(())
}

fn read_varint(buf: &mut impl ByteBuf) -> Result<usize> {
    let mut value = 0;
    for index in 0..5 {
        let byte = buf.try_get_u8()?;
        value |= u32::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return Ok(value as usize);
        }
    }
    bail!("a varint has more than five bytes")
}

/// Reads a compact length. `None` means null.
fn read_length(buf: &mut impl ByteBuf) -> Result<Option<usize>> {
    Ok(read_varint(buf)?.checked_sub(1))
}

fn write_length(put: &mut dyn FnMut(&[u8]), length: usize) {
    let mut rest = length + 1;
    while rest >= 0x80 {
        put(&[rest as u8 | 0x80]);
        rest >>= 7;
    }
    put(&[rest as u8]);
}

macro_rules! integers {
    ($($type:ty: $get:ident),*) => {$(
        impl Field for $type {
            fn read(buf: &mut impl ByteBuf, _: i16) -> Result<Self> {
                Ok(buf.$get()?)
            }

            fn write(&self, put: &mut dyn FnMut(&[u8]), _: i16) {
                put(&self.to_be_bytes());
            }
        }
    )*};
}

integers!(i8: try_get_i8, i16: try_get_i16, i32: try_get_i32, i64: try_get_i64);

impl Field for bool {
    fn read(buf: &mut impl ByteBuf, _: i16) -> Result<Self> {
        Ok(buf.try_get_i8()? != 0)
    }

    fn write(&self, put: &mut dyn FnMut(&[u8]), _: i16) {
        put(&[u8::from(*self)]);
    }
}

impl Field for Uuid {
    fn read(buf: &mut impl ByteBuf, _: i16) -> Result<Self> {
        Ok(Uuid::from_u128(buf.try_get_u128()?))
    }

    fn write(&self, put: &mut dyn FnMut(&[u8]), _: i16) {
        put(self.as_bytes());
    }
}

/// A length-prefixed value, which can therefore be null.
trait Sequence: Sized {
    fn read_items(buf: &mut impl ByteBuf, length: usize, version: i16) -> Result<Self>;

    fn write_with_length(&self, put: &mut dyn FnMut(&[u8]), version: i16);
}

impl<T: Sequence> Field for T {
    fn read(buf: &mut impl ByteBuf, version: i16) -> Result<Self> {
        Option::read(buf, version)?.context("a field that cannot be null is null")
    }

    fn write(&self, put: &mut dyn FnMut(&[u8]), version: i16) {
        self.write_with_length(put, version);
    }
}

impl<T: Sequence> Field for Option<T> {
    fn read(buf: &mut impl ByteBuf, version: i16) -> Result<Self> {
        let length = read_length(buf)?;
        length.map(|length| T::read_items(buf, length, version)).transpose()
    }

    fn write(&self, put: &mut dyn FnMut(&[u8]), version: i16) {
        match self {
            Some(value) => value.write_with_length(put, version),
            None => put(&[0]),
        }
    }
}

impl Sequence for Bytes {
    fn read_items(buf: &mut impl ByteBuf, length: usize, _: i16) -> Result<Self> {
        Ok(buf.try_get_bytes(length)?)
    }

    fn write_with_length(&self, put: &mut dyn FnMut(&[u8]), _: i16) {
        write_length(put, self.len());
        put(self);
    }
}

impl Sequence for StrBytes {
    fn read_items(buf: &mut impl ByteBuf, length: usize, _: i16) -> Result<Self> {
        Ok(StrBytes::from_utf8(buf.try_get_bytes(length)?)?)
    }

    fn write_with_length(&self, put: &mut dyn FnMut(&[u8]), _: i16) {
        write_length(put, self.len());
        put(self.as_bytes());
    }
}

impl<T: Field> Sequence for Vec<T> {
    fn read_items(buf: &mut impl ByteBuf, length: usize, version: i16) -> Result<Self> {
        (0..length).map(|_| T::read(buf, version)).collect()
    }

    fn write_with_length(&self, put: &mut dyn FnMut(&[u8]), version: i16) {
        write_length(put, self.len());
        self.iter().for_each(|item| item.write(put, version));
    }
}
