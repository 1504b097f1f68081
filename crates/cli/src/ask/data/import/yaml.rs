//! YAML: reads a map, with its aliases and merges. Each value keeps the text that was typed.

use std::borrow::Cow;
use std::collections::HashMap;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};

use super::map::{Map, NODE_BYTES, Node, Pairs, deeper, insert, pairs, room_for, spend};

/// The parser's words for a line within brackets that is not indented below their name.
const SHALLOW: [&str; 2] = [
    "invalid indentation",
    "invalid indentation in flow construct",
];
const INDENT: usize = 32;

pub(super) fn read(text: &str) -> Result<Pairs, String> {
    // The parser would take it for the end.
    if text.contains('\0') {
        return Err("it has a zero byte, so it is no text".into());
    }
    let (room, mut rereading) = (room_for(text), room_for(text));
    let mut text = Cow::from(text);
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n").into();
    }
    loop {
        let mut yaml = Yaml {
            parser: Parser::new_from_str(&text),
            anchors: HashMap::new(),
            line: 1,
            room,
        };
        let (why, line) = match yaml.document() {
            Ok(Some(root)) => return pairs(&root, yaml.room),
            Ok(None) => return Ok(Pairs::new()),
            Err(why) => (why, yaml.line),
        };
        drop(yaml);
        if !SHALLOW.contains(&&*why) {
            return Err(format!("{why}, in line {line}"));
        }
        spend(&mut rereading, text.len()).map_err(|_| {
            format!("too many brackets close below their names: indent them, from line {line} on")
        })?;
        text = indented(&text, line).into();
    }
}

/// The standard forbids such lines, but most parsers take them. Until the next bracket closes, further
/// spaces mean nothing.
fn indented(text: &str, first: usize) -> String {
    let (mut result, mut is_open) = (String::with_capacity(text.len()), false);
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        is_open |= number == first;
        if is_open {
            result.push_str(&" ".repeat(INDENT));
        }
        result.push_str(line);
        is_open &= !line.contains([']', '}']);
    }
    result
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
        let (mut map, mut merged, mut has_merge) = (Map::new(), Vec::new(), false);
        while let event = self.event()?
            && event != Event::MappingEnd
        {
            let merges =
                matches!(&event, Event::Scalar(name, ScalarStyle::Plain, ..) if name == "<<");
            if merges && std::mem::replace(&mut has_merge, true) {
                return Err("the name '<<' comes twice: write <<: [*one, *other]".into());
            }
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
