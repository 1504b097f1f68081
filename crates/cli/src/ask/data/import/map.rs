//! Map: turns a nested map into keys, and reads one from JSON or TOML. Each value keeps the text that
//! was typed.
//!
//! The names on the way to a value are joined by `/`. The items of a list are named by number.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use jsonc_parser::ast::Value;
use jsonc_parser::common::Ranged;
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// JSON, with the comments and the last commas that editors allow.
const JSONC: ParseOptions = ParseOptions {
    allow_comments: true,
    allow_trailing_commas: true,
    allow_loose_object_property_names: false,
    allow_missing_commas: false,
    allow_single_quoted_strings: false,
    allow_hexadecimal_numbers: false,
    allow_unary_plus_numbers: false,
    allow_bare_decimal_point_numbers: false,
    allow_non_finite_numbers: false,
    allow_extended_string_escapes: false,
};

pub(super) const DEPTH_MAX: usize = 32;
/// With aliases, a few lines can stand for billions of keys. So the keys and values, with
/// `NODE_BYTES` for each, may have only so many times the size of the file, or `ROOM_MIN`.
const GROWTH_MAX: usize = 64;
const ROOM_MIN: usize = 16 << 20;
pub(super) const NODE_BYTES: usize = 32;

pub(super) type Pairs = Vec<(String, Vec<u8>)>;
pub(super) type Map = BTreeMap<String, Rc<Node>>;

pub(super) enum Node {
    Text(String),
    List(Vec<Rc<Node>>),
    Map(Map),
}

pub(super) fn room_for(text: &str) -> usize {
    ROOM_MIN.max(GROWTH_MAX * text.len())
}

pub(super) fn spend(room: &mut usize, bytes: usize) -> Result<(), String> {
    let left = room.checked_sub(bytes + NODE_BYTES);
    *room =
        left.ok_or_else(|| format!("its entries would have over {GROWTH_MAX} times its size"))?;
    Ok(())
}

pub(super) fn deeper(depth: usize) -> Result<usize, String> {
    (depth <= DEPTH_MAX)
        .then_some(depth + 1)
        .ok_or_else(|| format!("it has more than {DEPTH_MAX} levels"))
}

pub(super) fn insert(map: &mut Map, name: String, node: Rc<Node>) -> Result<(), String> {
    match map.insert(name.clone(), node) {
        Some(_) => Err(format!("the name '{name}' comes twice")),
        None => Ok(()),
    }
}

pub(super) fn pairs(root: &Node, mut room: usize) -> Result<Pairs, String> {
    let Node::Map(map) = root else {
        return Err("it is no map of names to values".into());
    };
    let mut open = Vec::from_iter(map.iter().map(|(name, node)| (name.clone(), node, 1)));
    let mut pairs = Pairs::new();
    while let Some((key, node, depth)) = open.pop() {
        let depth = deeper(depth)?;
        let mut enter = |name: &dyn fmt::Display, node| {
            let key = format!("{key}/{name}");
            spend(&mut room, key.len()).map(|()| open.push((key, node, depth)))
        };
        match &**node {
            Node::Map(map) => map.iter().try_for_each(|(name, it)| enter(name, it))?,
            Node::List(list) => list
                .iter()
                .enumerate()
                .try_for_each(|(number, it)| enter(&number, it))?,
            Node::Text(text) => {
                spend(&mut room, text.len())?;
                pairs.push((key, text.clone().into()));
            }
        }
    }
    Ok(pairs)
}

pub(super) fn of_json(text: &str) -> Result<Pairs, String> {
    let parsed = parse_to_ast(text, &CollectOptions::default(), &JSONC);
    match parsed
        .map_err(|why| format!("{}, in line {}", why.kind(), why.line_display()))?
        .value
    {
        Some(root) => pairs(&*json(root, text, 0)?, room_for(text)),
        None => Ok(Pairs::new()),
    }
}

fn json(value: Value<'_>, text: &str, depth: usize) -> Result<Rc<Node>, String> {
    let depth = deeper(depth)?;
    Ok(Rc::new(match value {
        Value::Object(object) => {
            let mut map = Map::new();
            for it in object.properties {
                insert(
                    &mut map,
                    it.name.into_string(),
                    json(it.value, text, depth)?,
                )?;
            }
            Node::Map(map)
        }
        Value::Array(array) => {
            let items = array.elements.into_iter();
            Node::List(Result::from_iter(items.map(|it| json(it, text, depth)))?)
        }
        Value::StringLit(it) => Node::Text(it.value.into()),
        other => Node::Text(other.text(text).into()),
    }))
}

pub(super) fn of_toml(text: &str) -> Result<Pairs, String> {
    // A checkout on Windows gives the same strings as one on Linux.
    let text = &text.replace("\r\n", "\n").replace('\r', "\n");
    let root = DeTable::parse(text).map_err(|why| {
        let before = text.bytes().take(why.span().map_or(0, |it| it.start));
        let line = 1 + before.filter(|it| *it == b'\n').count();
        format!("{}, in line {line}", why.message())
    })?;
    let root = Spanned::new(root.span(), DeValue::Table(root.into_inner()));
    pairs(&*toml(&root, text, 0)?, room_for(text))
}

fn toml(value: &Spanned<DeValue<'_>>, text: &str, depth: usize) -> Result<Rc<Node>, String> {
    let depth = deeper(depth)?;
    Ok(Rc::new(match value.get_ref() {
        DeValue::Table(table) => {
            let mut map = Map::new();
            for (name, it) in table {
                insert(&mut map, name.get_ref().to_string(), toml(it, text, depth)?)?;
            }
            Node::Map(map)
        }
        DeValue::Array(items) => Node::List(Result::from_iter(
            items.iter().map(|it| toml(it, text, depth)),
        )?),
        DeValue::String(it) => Node::Text(it.to_string()),
        _ => Node::Text(
            text.get(value.span())
                .ok_or("a value is not readable")?
                .into(),
        ),
    }))
}
