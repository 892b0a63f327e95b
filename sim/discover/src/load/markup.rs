//! Finds the values that may be secrets in XML and multipart request bodies.

use core::ops::Range;

/// The names and byte ranges of XML element texts and multipart fields. Ranges may overlap.
pub(super) fn named_values(body: &str) -> Vec<(String, Range<usize>)> {
    let after = |(start, found): (usize, &str)| start + found.len();
    let elements = body.match_indices('<').filter_map(|found| element(body, after(found)));
    let fields = body
        .match_indices("form-data; name=")
        .filter_map(|found| field(body, after(found)));
    elements.chain(fields).collect()
}

/// The name and text range of the XML element whose name begins at `start`. `None` if it has children.
fn element(body: &str, start: usize) -> Option<(String, Range<usize>)> {
    let (tag, rest) = body[start..].split_once('>')?;
    let name = tag.split_whitespace().next()?;
    let rest = rest.trim_start();
    let length = if rest.starts_with("<![CDATA[") {
        rest.find("]]>")? + "]]>".len()
    } else {
        rest.find('<')?
    };
    let is_closed = rest[length..].trim_start().strip_prefix("</")?.starts_with(name);
    let start = body.len() - rest.len();
    is_closed.then(|| (name.to_owned(), start..start + rest[..length].trim_end().len()))
}

/// The name and value range of the multipart field whose name begins at `start`.
fn field(body: &str, start: usize) -> Option<(String, Range<usize>)> {
    let (headers, rest) = body[start..].split_once("\r\n\r\n")?;
    let name = headers.split([';', '\r']).next()?.trim_matches('"');
    let start = body.len() - rest.len();
    Some((name.to_owned(), start..start + rest.find("\r\n--")?))
}
