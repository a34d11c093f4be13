//! The formats of values in the JSON Schema.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

/// The `format` of an IP address in the schema.
pub(super) const FORMAT_IP: &str = "ip";

/// The `format` of the address of a host in the schema. Its ranges and names are replaced before it is checked.
pub(super) const FORMAT_HOST: &str = "host-address";

/// The `format` of a network, `address/prefix`, in the schema.
pub(super) const FORMAT_CIDR: &str = "cidr";

/// The `format` of a number or a percentage in the schema.
pub(super) const FORMAT_SHARE: &str = "share";

/// The `format` of a list that may be written as a single item in the schema.
pub(super) const FORMAT_ONE_OR_MORE: &str = "one-or-more";

/// The `format` of the value of an argument in the schema: a string, or a list when the argument is repeated.
pub(super) const FORMAT_REPEATED: &str = "repeated";

/// The schema of arguments that may be repeated.
pub(super) fn arguments(_: &mut SchemaGenerator) -> Schema {
    let list = json_schema!({ "type": "array", "items": { "type": "string" }, "minItems": 1 });
    let value = json_schema!({ "format": FORMAT_REPEATED, "anyOf": [{ "type": "string" }, list] });
    json_schema!({ "type": "object", "additionalProperties": value })
}

/// The schema of a list that may be written as a single item.
pub(super) fn one_or_more(item: Schema) -> Schema {
    json_schema!({ "format": FORMAT_ONE_OR_MORE, "anyOf": [item, { "type": "array", "items": item }] })
}

/// The type of IP addresses in the schema.
pub(super) struct IpText;

impl JsonSchema for IpText {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "IpText".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": FORMAT_IP })
    }
}

/// The type of the address of a host in the schema.
pub(super) struct HostAddress;

impl JsonSchema for HostAddress {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "HostAddress".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": FORMAT_HOST })
    }
}

/// The type of networks in the schema.
pub(super) struct CidrText;

impl JsonSchema for CidrText {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "CidrText".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": FORMAT_CIDR })
    }
}

/// The type of a [`super::Share`] in the schema: a number, or a string of the format.
pub(super) struct ShareText;

impl JsonSchema for ShareText {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "ShareText".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": ["integer", "string"],
            "format": FORMAT_SHARE,
            "minimum": 1,
            "maximum": u32::MAX,
            "pattern": "^([1-9][0-9]?|100)%$"
        })
    }
}
