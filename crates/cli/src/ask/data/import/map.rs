//! Map: turns a nested map of JSON or YAML into keys. Each value keeps the text that was typed.
//!
//! The names on the way to a value are joined by `/`. The items of a list are named by number.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

pub(super) const DEPTH_MAX: usize = 32;
/// With aliases, a few lines can stand for billions of keys. So the keys and values, with
/// `NODE_BYTES` for each, may have only so many times the size of the file, or `ROOM_MIN`.
const GROWTH_MAX: usize = 64;
const ROOM_MIN: usize = 16 << 20;
const NODE_BYTES: usize = 32;

pub(super) type Pairs = Vec<(String, Vec<u8>)>;
type Map = BTreeMap<String, Rc<Node>>;

enum Node {
    Text(String),
    List(Vec<Rc<Node>>),
    Map(Map),
}

pub(super) fn of_json(text: &str) -> Result<Pairs, String> {
    let whole = serde_json::from_str(text).map_err(|why| why.to_string())?;
    pairs(&*json(whole, 0)?, room_for(text))
}

pub(super) fn of_yaml(text: &str) -> Result<Pairs, String> {
    // The parser would take it for the end.
    if text.contains('\0') {
        return Err("it has a zero byte, so it is no text".into());
    }
    let mut yaml = Yaml {
        parser: Parser::new_from_str(text),
        anchors: HashMap::new(),
        line: 1,
        room: room_for(text),
    };
    match yaml.document() {
        Ok(Some(root)) => pairs(&root, yaml.room),
        Ok(None) => Ok(Pairs::new()),
        Err(why) => Err(format!("{why}, in line {}", yaml.line)),
    }
}

fn room_for(text: &str) -> usize {
    ROOM_MIN.max(GROWTH_MAX * text.len())
}

fn spend(room: &mut usize, bytes: usize) -> Result<(), String> {
    let left = room.checked_sub(bytes + NODE_BYTES);
    *room =
        left.ok_or_else(|| format!("its entries would have over {GROWTH_MAX} times its size"))?;
    Ok(())
}

fn deeper(depth: usize) -> Result<usize, String> {
    (depth <= DEPTH_MAX)
        .then_some(depth + 1)
        .ok_or_else(|| format!("it has more than {DEPTH_MAX} levels"))
}

fn insert(map: &mut Map, name: String, node: Rc<Node>) -> Result<(), String> {
    match map.insert(name.clone(), node) {
        Some(_) => Err(format!("the name '{name}' comes twice")),
        None => Ok(()),
    }
}

fn pairs(root: &Node, mut room: usize) -> Result<Pairs, String> {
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

fn json(raw: &RawValue, depth: usize) -> Result<Rc<Node>, String> {
    let (text, depth) = (raw.get(), deeper(depth)?);
    let bad = |why: serde_json::Error| why.to_string();
    Ok(Rc::new(match text.as_bytes() {
        [b'{', ..] => {
            let mut map = Map::new();
            for (name, raw) in raw.deserialize_map(Members).map_err(bad)? {
                insert(&mut map, name, json(raw, depth)?)?;
            }
            Node::Map(map)
        }
        [b'[', ..] => {
            let items: Vec<&RawValue> = serde_json::from_str(text).map_err(bad)?;
            Node::List(Result::from_iter(
                items.into_iter().map(|it| json(it, depth)),
            )?)
        }
        [b'"', ..] => Node::Text(serde_json::from_str(text).map_err(bad)?),
        _ => Node::Text(text.into()),
    }))
}

/// Keeps a name that comes twice.
struct Members;

impl<'de> Visitor<'de> for Members {
    type Value = Vec<(String, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

struct Yaml<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Each with the number of levels that it has.
    anchors: HashMap<usize, (Rc<Node>, usize)>,
    line: usize,
    room: usize,
}

impl<'a> Yaml<'a> {
    fn document(&mut self) -> Result<Option<Rc<Node>>, String> {
        let mut root = None;
        loop {
            match self.event()? {
                Event::StreamEnd => return Ok(root),
                Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
                Event::Scalar(text, ..) if text.is_empty() => {}
                _ if root.is_some() => {
                    return Err("a second document begins: give each its own file".into());
                }
                event => root = Some(self.node(event, 0, &mut 0)?),
            }
        }
    }

    fn event(&mut self) -> Result<Event<'a>, String> {
        let next = self.parser.next().ok_or("it ends too early")?;
        self.line = next
            .as_ref()
            .map_or_else(|why| why.marker().line(), |it| it.1.start.line());
        next.map(|it| it.0).map_err(|why| why.info().into())
    }

    /// Raises `levels` to those of the node. A long chain of aliases would overflow the stack.
    fn node(
        &mut self,
        event: Event<'a>,
        depth: usize,
        levels: &mut usize,
    ) -> Result<Rc<Node>, String> {
        let (depth, mut below) = (deeper(depth)?, 0);
        let (node, anchor, tag) = match event {
            Event::Scalar(text, _, anchor, tag) => (Node::Text(text.into()), anchor, tag),
            Event::MappingStart(anchor, tag) => {
                (Node::Map(self.map(depth, &mut below)?), anchor, tag)
            }
            Event::SequenceStart(anchor, tag) => {
                let mut list = Vec::new();
                while let event = self.event()?
                    && event != Event::SequenceEnd
                {
                    list.push(self.node(event, depth, &mut below)?);
                }
                (Node::List(list), anchor, tag)
            }
            Event::Alias(anchor) if let Some((node, own)) = self.anchors.get(&anchor) => {
                *levels = (*levels).max(*own);
                return Ok(node.clone());
            }
            _ => return Err("an alias stands for itself".into()),
        };
        if let Some(tag) = tag.filter(|it| !it.is_yaml_core_schema() || it.suffix == "binary") {
            return Err(format!(
                "the tag '{}' would be lost: remove it, or quote the value",
                tag.suffix
            ));
        }
        let (node, own) = (Rc::new(node), deeper(below)?);
        *levels = (*levels).max(own);
        self.anchors.insert(anchor, (node.clone(), own));
        Ok(node)
    }

    fn map(&mut self, depth: usize, levels: &mut usize) -> Result<Map, String> {
        let (mut map, mut merged) = (Map::new(), Vec::new());
        while let event = self.event()?
            && event != Event::MappingEnd
        {
            let merges =
                matches!(&event, Event::Scalar(name, ScalarStyle::Plain, ..) if name == "<<");
            let (name, event) = (self.node(event, depth, levels)?, self.event()?);
            let value = self.node(event, depth, levels)?;
            match (&*name, &*value) {
                (_, Node::List(all)) if merges => {
                    spend(&mut self.room, all.len() * NODE_BYTES)?;
                    merged.extend(all.iter().cloned());
                }
                _ if merges => merged.push(value),
                (Node::Text(name), _) => {
                    spend(&mut self.room, name.len())?;
                    insert(&mut map, name.clone(), value)?;
                }
                _ => return Err("a name must be a text".into()),
            }
        }
        for other in merged {
            let Node::Map(other) = &*other else {
                return Err("<< merges only maps".into());
            };
            for (name, node) in other {
                spend(&mut self.room, name.len())?;
                map.entry(name.clone()).or_insert_with(|| node.clone());
            }
        }
        Ok(map)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn text(pairs: Result<Pairs, String>) -> String {
        let pairs = pairs.unwrap().into_iter().rev();
        Vec::from_iter(pairs.map(|(key, it)| format!("{key}={}", it.escape_ascii()))).join(" ")
    }

    #[test]
    fn values_stay_as_typed() {
        let yaml = "---\na: &a {on: no, v: 1.10}\nb:\n  <<: *a\n  v: 010\nc: [~, '1e3']\nd:\ne: |\n  x\n---\n";
        assert_eq!(
            text(of_yaml(yaml)),
            r"a/on=no a/v=1.10 b/on=no b/v=010 c/0=~ c/1=1e3 d= e=x\n"
        );
        let json = r#"{"a": {"v": 1.10, "n": 18446744073709551617}, "b": [null, "\u0041"]}"#;
        assert_eq!(
            text(of_json(json)),
            "a/n=18446744073709551617 a/v=1.10 b/0=null b/1=A"
        );
    }

    #[test]
    fn what_would_lose_a_value_or_never_end_is_refused() {
        let aliases = |lines, each| {
            let line =
                |n: usize| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(each));
            "a0: &a0 x\n".to_owned() + &String::from_iter((1..lines).map(line))
        };
        for (yaml, why) in [
            ("a: 1\na: 2", "twice, in line 2"),
            ("a: 1\n---\nb: 2", "second document"),
            ("a: !vault x", "'vault'"),
            ("a: &a [*a]", "itself"),
            ("a: 1\n\0b: 2", "zero byte"),
            ("404 not found", "no map"),
            (&aliases(20, 9), "times its size"),
            (&aliases(50_000, 1), "levels"),
        ] {
            assert!(of_yaml(yaml).unwrap_err().contains(why), "{why}");
        }
        assert!(
            of_json(r#"{"a": {"b": 1, "b": 2}}"#)
                .unwrap_err()
                .contains("twice")
        );
        let deep = format!("{{\"a\":{}{}}}", "[".repeat(9_999), "]".repeat(9_999));
        assert!(of_json(&deep).unwrap_err().contains("levels"));
    }
}
