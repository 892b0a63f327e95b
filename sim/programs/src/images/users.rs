//! Looks a user up in an image's own `/etc/passwd` and `/etc/group`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::images::error::Error;
use crate::images::paths;

const USERS: &str = "/etc/passwd";
const GROUPS: &str = "/etc/group";
const MAX_TABLE_BYTES: u64 = 8 << 20;

/// The user that a program runs as.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct User {
    pub uid: u32,
    pub gid: u32,
    /// The supplementary group ids.
    pub groups: Vec<u32>,
    /// The default of `HOME`.
    pub home: String,
}

/// Looks up `spec`, which is `USER` or `USER:GROUP`. As in Docker, a numeric id needs no entry, and a `GROUP` replaces
/// all of the user's groups.
pub(crate) fn find(root: &Path, spec: &str) -> Result<User, Error> {
    let (name, group) = spec.split_once(':').unwrap_or((spec, ""));
    let name = if name.is_empty() { "0" } else { name };
    let users = table(root, USERS).unwrap_or_default();
    let groups = table(root, GROUPS).unwrap_or_default();
    let mut user = User {
        uid: id(&users, USERS, name)?,
        gid: 0,
        groups: Vec::new(),
        home: "/".to_owned(),
    };
    if let Some([login, _, _, gid, _, home, ..]) = row(&users, name) {
        let joined = groups
            .iter()
            .filter(|row| row[3].split(',').any(|member| member == login));
        user.gid = gid.parse().unwrap_or_default();
        user.groups = joined.filter_map(|row| row[2].parse().ok()).collect();
        user.home.clone_from(home);
    }
    if !group.is_empty() {
        user.gid = id(&groups, GROUPS, group)?;
        user.groups.clear();
    }
    Ok(user)
}

/// Reads `/etc/passwd` or `/etc/group`. Every returned row has at least four fields, with the name first and the id
/// third.
fn table(root: &Path, file: &str) -> io::Result<Vec<Vec<String>>> {
    let file = File::open(root.join(paths::resolve(root, Path::new(file))?))?;
    let mut bytes = Vec::new();
    file.take(MAX_TABLE_BYTES).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let rows = text
        .lines()
        .map(|line| Vec::from_iter(line.split(':').map(str::to_owned)));
    Ok(rows.filter(|row| row.len() >= 4).collect())
}

fn row<'a>(table: &'a [Vec<String>], name: &str) -> Option<&'a [String]> {
    table
        .iter()
        .find(|row| row[0] == name || row[2] == name)
        .map(Vec::as_slice)
}

fn id(table: &[Vec<String>], file: &'static str, name: &str) -> Result<u32, Error> {
    let number = row(table, name).map_or(name, |row| &row[2]);
    let name = name.to_owned();
    number.parse().map_err(|_| Error::NoSuchUser { file, name })
}
