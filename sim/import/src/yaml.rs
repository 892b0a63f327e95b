//! YAML documents as trees with line numbers, and with aliases and merge keys resolved.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, Span, StrInput};

use super::message::Message;
use super::properties::Property;

/// These limits apply after all aliases are expanded.
const MAX_DEPTH: usize = 64;
const MAX_VALUES: usize = 200_000;
const MAX_BYTES: usize = 8 << 20;
/// The total number of bytes that may be parsed again to repair missing indentation, before it becomes an error.
const MAX_REPARSED: usize = 2 << 20;

/// A value of a YAML file.
#[derive(Clone)]
pub struct Node {
    path: Rc<str>,
    line: usize,
    /// See [`Node::position`].
    position: (usize, usize),
    /// Whether the value replaces an earlier file's instead of merging with it, through Compose's `!override` or
    /// `!reset`.
    pub(crate) replaces: bool,
    /// Identifies the folder and the set of variables, within a Compose project, that the value's file uses.
    pub(crate) scope: usize,
    /// Whether the value is a scalar without quotes or a tag.
    is_plain: bool,
    content: Rc<Content>,
}

enum Content {
    Null,
    /// A scalar's text, and whether it spans several lines.
    Text(String, bool),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

impl Node {
    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// The line (from 1) and column (from 0) at which the content of a mapping or list starts, after any anchor and
    /// bracket.
    pub(crate) fn position(&self) -> (usize, usize) {
        self.position
    }

    pub(crate) fn is_list(&self) -> bool {
        matches!(*self.content, Content::List(_))
    }

    /// The value's location, as `path:line`.
    pub fn location(&self) -> String {
        format!("{}:{}", self.path, self.line)
    }

    /// The value at a path such as `spec.replicas`.
    pub fn get(&self, path: &str) -> Option<&Node> {
        path.split('.').try_fold(self, |node, step| {
            Some(&node.entries().iter().find(|(key, _)| key == step)?.1)
        })
    }

    /// The text of a scalar.
    pub fn text(&self) -> Option<&str> {
        match &*self.content {
            Content::Text(text, _) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(*self.content, Content::Null)
    }

    /// Whether Kubernetes, which reads YAML 1.1, parses this scalar as something other than a string.
    pub(crate) fn is_number_or_boolean(&self) -> bool {
        let text = self.text().filter(|_| self.is_plain).unwrap_or_default();
        let is_number = text.parse::<f64>().is_ok() && text.contains(|letter: char| letter.is_ascii_digit());
        is_number || ["true", "false", "yes", "no", "on", "off"].contains(&text.to_lowercase().as_str())
    }

    /// The scalar as Compose passes it on, after parsing values such as `True`, `010` or `1.50` as booleans or numbers.
    pub(crate) fn canonical_text(&self) -> Option<String> {
        let text = self.text()?;
        let digits = text.replace('_', "");
        let (magnitude, radix) = match digits.split_at_checked(2) {
            Some(("0x", rest)) => (rest, 16),
            Some(("0o", rest)) => (rest, 8),
            _ => (digits.as_str(), if digits.starts_with('0') { 8 } else { 10 }),
        };
        Some(match (i64::from_str_radix(magnitude, radix), digits.parse::<f64>()) {
            _ if !self.is_plain || text.starts_with('_') => text.to_owned(),
            _ if matches!(text, "True" | "TRUE" | "False" | "FALSE") => text.to_lowercase(),
            (Ok(integer), _) => integer.to_string(),
            (_, Ok(float)) if float.abs() < 1e6 => float.to_string(),
            _ => text.to_owned(),
        })
    }

    /// The text of the scalar at a path.
    pub fn text_at(&self, path: &str) -> Option<&str> {
        self.get(path)?.text()
    }

    /// The keys and values of a mapping.
    pub fn entries(&self) -> &[(String, Node)] {
        match &*self.content {
            Content::Map(entries) => entries,
            _ => &[],
        }
    }

    /// The items of a list. A scalar is treated as a list of one item.
    pub fn items(&self) -> &[Node] {
        match &*self.content {
            Content::List(items) => items,
            Content::Text(..) => core::slice::from_ref(self),
            _ => &[],
        }
    }

    /// Converts a scalar or a list of scalars to a setting.
    pub(crate) fn property(&self, name: &str) -> Property {
        let value = Vec::from_iter(self.items().iter().filter_map(Node::text)).join(",");
        Property {
            is_continued: matches!(*self.content, Content::Text(_, true)),
            ..Property::stated(&self.path, self.line, name, value.trim())
        }
    }

    /// Flattens a mapping into properties, named by their keys joined with dots.
    pub(crate) fn flattened(&self) -> Vec<Property> {
        fn visit(node: &Node, prefix: &str, all: &mut Vec<Property>) {
            for (key, value) in node.entries() {
                // Truncate the name: no setting has a longer one, and every nested value would repeat it.
                let name: String = prefix.chars().chain(key.chars()).take(250).collect();
                match &*value.content {
                    // Spring and kubectl read YAML 1.1, in which these are booleans.
                    Content::Text(text, _) if matches!(&**text, "yes" | "on" | "no" | "off") => all.push(Property {
                        value: matches!(&**text, "yes" | "on").to_string(),
                        ..value.property(&name)
                    }),
                    Content::Map(_) => visit(value, &format!("{name}."), all),
                    _ => all.push(value.property(&name)),
                }
            }
        }
        let mut all = Vec::new();
        visit(self, "", &mut all);
        all
    }
}

/// Parses the non-empty documents in `text`.
///
/// YAML 1.2 requires indentation inside brackets and quotes, where it has no meaning. The parsers of Compose, Spring
/// and kubectl do not, and real files rely on that. So an offending line is indented, and the text is parsed again.
pub fn parse(path: &str, text: &str) -> Result<Vec<Node>, Message> {
    parse_in_scope(path, text, 0)
}

pub fn parse_in_scope(path: &str, text: &str, scope: usize) -> Result<Vec<Node>, Message> {
    let (mut lines, padding, mut parsed) = (
        Vec::from_iter(text.lines().map(str::to_owned)),
        " ".repeat(MAX_DEPTH),
        0,
    );
    loop {
        let text = lines.join("\n") + "\n";
        parsed += text.len();
        let mut loader = Loader {
            path: path.into(),
            scope,
            parser: Parser::new_from_str(&text),
            anchors: BTreeMap::new(),
            values: 0,
            bytes: 0,
            unindented: None,
        };
        let result = loader.documents();
        let first = loader.unindented.filter(|_| parsed < MAX_REPARSED);
        match first.and_then(|first| {
            lines
                .iter_mut()
                .skip(first - 1)
                .find(|line| !line.starts_with(&padding))
        }) {
            Some(line) => line.insert_str(0, &padding),
            None => return result,
        }
    }
}

struct Loader<'a> {
    path: Rc<str>,
    scope: usize,
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Node>,
    values: usize,
    bytes: usize,
    /// The first line that may lack indentation between brackets or quotes.
    unindented: Option<usize>,
}

impl<'a> Loader<'a> {
    fn documents(&mut self) -> Result<Vec<Node>, Message> {
        let mut documents = Vec::new();
        loop {
            match self.next()?.0 {
                Event::DocumentStart(_) => documents.extend(self.node(0)?.filter(|node| !node.is_null())),
                Event::StreamEnd => return Ok(documents),
                _ => {}
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'a>, Span), Message> {
        let next = self
            .parser
            .next_event()
            .unwrap_or(Ok((Event::StreamEnd, Span::default())));
        next.map_err(|error| {
            // Drop what follows the colon, which quotes the file and could contain a secret.
            let why = error.info().split(": `").next().unwrap_or_default();
            let line = error.marker().line();
            self.unindented = match why {
                "invalid indentation" | "invalid indentation in flow construct" => Some(line),
                "invalid indentation in quoted scalar" => Some(line + 1),
                _ => None,
            };
            self.invalid(line, why)
        })
    }

    fn invalid(&self, line: usize, why: &str) -> Message {
        Message::new(
            format!("{}:{line}", self.path),
            format!("invalid YAML: {why}"),
            "check the keys, indentation and quotes here",
        )
    }

    /// The next value, or `None` at the end of a list or mapping.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, Message> {
        let (event, span) = self.next()?;
        let line = span.start.line();
        self.spend(line, depth, 0)?;
        let is_plain = matches!(event, Event::Scalar(_, ScalarStyle::Plain, _, None));
        let (content, anchor, tag) = match event {
            Event::Alias(anchor) => {
                let node = self.anchors.get(&anchor).cloned();
                let node = node.ok_or_else(|| self.invalid(line, "an alias is inside its own anchor"))?;
                return self.expand(&node, line, depth).map(|()| Some(node));
            }
            Event::Scalar(text, ScalarStyle::Plain, anchor, tag) if matches!(&*text, "" | "~" | "null") => {
                (Content::Null, anchor, tag)
            }
            Event::Scalar(text, _, anchor, tag) => {
                (Content::Text(text.into_owned(), span.end.line() > line), anchor, tag)
            }
            Event::SequenceStart(anchor, tag) => {
                let items = core::iter::from_fn(|| self.node(depth + 1).transpose());
                (Content::List(items.collect::<Result<_, _>>()?), anchor, tag)
            }
            Event::MappingStart(anchor, tag) => (Content::Map(self.entries(depth + 1)?), anchor, tag),
            _ => return Ok(None),
        };
        let resets = tag.as_ref().is_some_and(|tag| tag.suffix == "reset");
        let replaces = tag.is_some_and(|tag| matches!(&*tag.suffix, "override" | "reset"));
        let node = Node {
            path: Rc::clone(&self.path),
            line,
            position: (span.end.line(), span.end.col()),
            replaces,
            scope: self.scope,
            is_plain,
            content: Rc::new(if resets { Content::Null } else { content }),
        };
        self.anchors.insert(anchor, node.clone());
        Ok(Some(node))
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<(String, Node)>, Message> {
        let (mut explicit, mut merged, mut keys) = (Vec::new(), Vec::new(), BTreeSet::new());
        while let Some(key) = self.node(depth)? {
            let Some(value) = self.node(depth)? else { break };
            match key.text() {
                Some("<<") => merged.extend(value.items().iter().chain([&value]).flat_map(Node::entries).cloned()),
                Some(name) if keys.insert(name.to_owned()) => explicit.push((name.to_owned(), value)),
                Some(_) => return Err(self.invalid(key.line, "the mapping has this key twice")),
                None => return Err(self.invalid(key.line, "a key is not text")),
            }
        }
        merged.retain(|(key, _)| keys.insert(key.clone()));
        merged.extend(explicit);
        Ok(merged)
    }

    /// Counts the expansion of an alias towards the limits.
    fn expand(&mut self, node: &Node, line: usize, depth: usize) -> Result<(), Message> {
        self.spend(line, depth, node.text().map_or(0, str::len))?;
        match &*node.content {
            Content::List(items) => items.iter().try_for_each(|item| self.expand(item, line, depth + 1)),
            _ => node.entries().iter().try_for_each(|(key, value)| {
                self.spend(line, depth, key.len())?;
                self.expand(value, line, depth + 1)
            }),
        }
    }

    fn spend(&mut self, line: usize, depth: usize, bytes: usize) -> Result<(), Message> {
        (self.values, self.bytes) = (self.values + 1, self.bytes + bytes);
        let text = if depth > MAX_DEPTH {
            format!("the YAML nests more than {MAX_DEPTH} deep")
        } else if self.values > MAX_VALUES || self.bytes > MAX_BYTES {
            format!(
                "with its aliases, the YAML has more than {MAX_VALUES} values or {} MiB",
                MAX_BYTES >> 20
            )
        } else {
            return Ok(());
        };
        Err(Message::new(
            format!("{}:{line}", self.path),
            text,
            "give a file with only the part about Kafka",
        ))
    }
}
