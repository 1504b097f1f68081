//! Writer: turns an encoded response into JSON while its pieces arrive.
//!
//! The writer keeps only the objects that are open, and the few bytes of a field that a piece has
//! cut. It relies on what all encoders of Protobuf do: the items of a list follow one another, no
//! other field comes twice, and fields that are 0 or empty are left out.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::encoding::decode_varint;
use tonic::Status;

use super::shapes::{Field, SHAPES, Type};

/// The wire types of Protobuf that responses use.
const VARINT: u64 = 0;
const DELIMITED: u64 = 2;
/// The most bytes of a field's tag and its number or length.
const HEAD_BYTES_MAX: usize = 20;

/// Converts one message.
pub(super) struct Writer {
    /// The innermost object comes last.
    open: Vec<Object>,
    /// The offset in the message up to which it is converted.
    at: usize,
    /// The bytes from `at` on that have arrived.
    cut: Vec<u8>,
    /// How many bytes the open base64 string lacks.
    string: Option<usize>,
    json: String,
}

struct Object {
    fields: &'static [Field],
    /// The offset in the message at which the object ends.
    end: usize,
    last: Option<&'static Field>,
}

impl Writer {
    /// Begins a message of this shape that has `length` bytes.
    pub(super) fn new(shape: &str, length: usize) -> Self {
        let mut writer = Self {
            open: Vec::new(),
            at: 0,
            cut: Vec::new(),
            string: None,
            json: String::new(),
        };
        writer.open_object(shape, length);
        writer
    }

    /// Converts the next piece. The JSON is complete after the last byte of the message.
    pub(super) fn write(&mut self, piece: &[u8]) -> Result<Bytes, Status> {
        self.json.reserve(piece.len() * 3 / 2 + 128);
        let mut bytes = std::mem::take(&mut self.cut);
        bytes.extend_from_slice(piece);
        let mut rest = &bytes[..];
        while let Some(taken) = self.step(rest)? {
            self.at += taken;
            rest = &rest[taken..];
        }
        self.cut = rest.to_vec();
        Ok(std::mem::take(&mut self.json).into())
    }

    /// Converts the beginning of `bytes`. Returns how many it took, or `None` if it needs more.
    fn step(&mut self, bytes: &[u8]) -> Result<Option<usize>, Status> {
        if let Some(missing) = self.string {
            return Ok(self.continue_string(bytes, missing));
        }
        let Some(object) = self.open.last_mut() else {
            return Ok(None);
        };
        let room = object.end - self.at;
        if room == 0 {
            object.close_list(&mut self.json);
            self.json.push('}');
            self.open.pop();
            return Ok(Some(0));
        }
        let bytes = &bytes[..bytes.len().min(room)];
        let mut rest = bytes;
        let (Ok(tag), Ok(number)) = (decode_varint(&mut rest), decode_varint(&mut rest)) else {
            let is_cut = bytes.len() < room.min(HEAD_BYTES_MAX);
            return if is_cut { Ok(None) } else { Err(malformed()) };
        };
        let head = bytes.len() - rest.len();
        let length = match tag & 7 {
            VARINT => 0,
            DELIMITED if number <= (room - head) as u64 => number as usize,
            _ => return Err(malformed()),
        };
        let whole = rest.get(..length);
        let Some(field) = object.fields.iter().find(|it| it.0 as u64 == tag >> 3) else {
            // A newer node has made the response.
            return Ok(whole.map(|_| head + length));
        };
        let kind = match field.2 {
            Type::List(kind) | Type::Either(kind) => *kind,
            kind => kind,
        };
        if matches!(kind, Type::Text) && whole.is_none() {
            return Ok(None);
        }
        object.begin(field, &mut self.json);
        match kind {
            Type::Object(shape) => self.open_object(shape, self.at + head + length),
            Type::Bytes => {
                self.json.push('"');
                self.string = Some(length);
            }
            _ => {
                scalar(kind, number, whole.unwrap_or_default(), &mut self.json);
                return Ok(Some(head + length));
            }
        }
        Ok(Some(head))
    }

    fn open_object(&mut self, shape: &str, end: usize) {
        let found = SHAPES.iter().find(|(name, _)| *name == shape);
        let (fields, last) = (found.map_or(&[][..], |(_, fields)| fields), None);
        self.open.push(Object { fields, end, last });
        self.json.push('{');
    }

    fn continue_string(&mut self, bytes: &[u8], missing: usize) -> Option<usize> {
        // Base64 encodes groups of three bytes, and pads only the last one.
        let is_last = bytes.len() >= missing;
        let taken = if is_last {
            missing
        } else {
            bytes.len() / 3 * 3
        };
        STANDARD.encode_string(&bytes[..taken], &mut self.json);
        self.string = (!is_last).then_some(missing - taken);
        if is_last {
            self.json.push('"');
        }
        (is_last || taken > 0).then_some(taken)
    }
}

impl Object {
    /// Writes what comes before a value of `field`.
    fn begin(&mut self, field: &'static Field, json: &mut String) {
        let (number, name, kind) = *field;
        let is_list = matches!(kind, Type::List(_));
        if is_list && self.last.is_some_and(|last| last.0 == number) {
            return json.push(',');
        }
        self.close_list(json);
        if self.last.replace(field).is_some() {
            json.push(',');
        }
        json.extend(["\"", name, if is_list { "\":[" } else { "\":" }]);
    }

    fn close_list(&self, json: &mut String) {
        if let Some((.., Type::List(_))) = self.last {
            json.push(']');
        }
    }
}

fn scalar(kind: Type, number: u64, text: &[u8], json: &mut String) {
    // Writing to a string cannot fail.
    let _ = match kind {
        Type::Text => write!(
            json,
            "{}",
            serde_json::Value::from(String::from_utf8_lossy(text))
        ),
        Type::Bool => write!(json, "{}", number != 0),
        Type::I64 => write!(json, "\"{}\"", number as i64),
        Type::U64 => write!(json, "\"{number}\""),
        Type::Names(names) if number < names.len() as u64 => {
            write!(json, "\"{}\"", names[number as usize])
        }
        _ => write!(json, "{}", number as i64),
    };
}

fn malformed() -> Status {
    Status::internal("dui: the response is not valid Protobuf")
}
