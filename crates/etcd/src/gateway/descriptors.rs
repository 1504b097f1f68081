//! Descriptors: turns the table in `shapes` into the form that `prost-reflect` needs.

use std::sync::LazyLock;

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type as Wire};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FieldDescriptorProto,
    FileDescriptorProto, OneofDescriptorProto,
};
use prost_reflect::{DescriptorPool, MessageDescriptor};

use super::shapes::{Field, SHAPES, Type};

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let mut pool = DescriptorPool::new();
    let added = pool.add_file_descriptor_proto(FileDescriptorProto {
        name: Some("gateway".into()),
        syntax: Some("proto3".into()),
        message_type: SHAPES.iter().map(message).collect(),
        ..FileDescriptorProto::default()
    });
    added.expect("the table of shapes is consistent");
    pool
});

/// The descriptor of the shape with this name.
pub(super) fn of(shape: &str) -> Option<MessageDescriptor> {
    POOL.get_message_by_name(shape)
}

fn message(&(name, fields): &(&str, &[Field])) -> DescriptorProto {
    let mut message = DescriptorProto {
        name: Some(name.into()),
        ..DescriptorProto::default()
    };
    for &(number, name, kind) in fields {
        let mut field = FieldDescriptorProto {
            name: Some(name.into()),
            number: Some(number),
            ..FieldDescriptorProto::default()
        };
        let wire = declare(kind, &mut field, &mut message);
        field.set_type(wire);
        message.field.push(field);
    }
    message
}

/// Adds what a type needs to its field and to the field's message. Returns the Protobuf type.
fn declare(kind: Type, field: &mut FieldDescriptorProto, message: &mut DescriptorProto) -> Wire {
    match kind {
        Type::Bool => Wire::Bool,
        Type::Bytes => Wire::Bytes,
        Type::Text => Wire::String,
        Type::I64 => Wire::Int64,
        Type::U32 => Wire::Uint32,
        Type::U64 => Wire::Uint64,
        Type::Names(names) => {
            let value = |(number, &name): (i32, &&str)| EnumValueDescriptorProto {
                name: Some(name.into()),
                number: Some(number),
                options: None,
            };
            field.type_name = Some(format!("{}_names", field.name()));
            message.enum_type.push(EnumDescriptorProto {
                name: field.type_name.clone(),
                value: (0..).zip(names).map(value).collect(),
                ..EnumDescriptorProto::default()
            });
            Wire::Enum
        }
        Type::Object(shape) => {
            field.type_name = Some(format!(".{shape}"));
            Wire::Message
        }
        Type::List(item) => {
            field.set_label(Label::Repeated);
            declare(*item, field, message)
        }
        Type::Either(choice) => {
            field.oneof_index = Some(0);
            message.oneof_decl = vec![OneofDescriptorProto {
                name: Some("choice".into()),
                options: None,
            }];
            declare(*choice, field, message)
        }
    }
}
