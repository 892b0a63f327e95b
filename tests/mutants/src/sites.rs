//! Finds the mutation sites in `broker-core`, and rewrites the code with a switch for each mutant.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use xxhash_rust::xxh3::xxh3_64;

const TRANSACTION_WORDS: [&str; 5] = ["transaction", "txn", "marker", "verification", "aborted"];
const OPERATION_WORDS: [&str; 11] = [
    "reassign",
    "/removal",
    "quota",
    "throttl",
    "rate.rs",
    "selector",
    "placement",
    "read_replica",
    "_rack",
    "broker_configs",
    "/dynamic",
];

/// A mutation site: a location in the code, and the defect that can be switched on there.
#[derive(Clone)]
pub struct Site {
    /// A hash of the site's file, function and change, so it stays the same when other code changes.
    pub id: String,
    /// The path relative to the crate's `src`.
    pub file: PathBuf,
    /// The first line of the mutated code, counted from 1.
    pub line: usize,
    /// A human-readable description of the mutation.
    pub change: String,
    /// Whether the name of the file or function suggests transaction code.
    pub is_in_transactions: bool,
    /// Whether the name of the file or function suggests reassignments, quotas, throttles, zones or dynamic broker
    /// configs.
    pub is_in_operations: bool,
    range: Range<usize>,
    defect: Defect,
}

#[derive(Clone)]
enum Defect {
    /// The code is replaced by this text.
    Replace(String),
    /// The two operands are compared with the second operator instead of the first.
    Boundary([String; 2], [&'static str; 2]),
    /// The condition is never true.
    Never,
    /// The statement is left out.
    Omit,
}

/// Finds every mutation site of the crate in `sources`, except in test code.
pub fn find(sources: &Path) -> Vec<Site> {
    let mut sites = Vec::new();
    search(sources, Path::new("lib.rs"), Path::new(""), &mut sites);
    sites
}

/// Searches `file` and its submodules, which are in the folder `modules`.
fn search(sources: &Path, file: &Path, modules: &Path, sites: &mut Vec<Site>) {
    let text = fs::read_to_string(sources.join(file)).expect("the file is there");
    let parsed = syn::parse_file(&text).expect("it compiles");
    let mut finder = Finder {
        file,
        text: &text,
        sites,
        modules: Vec::new(),
        function: String::new(),
    };
    finder.visit_file(&parsed);
    for module in finder.modules {
        let (alone, folder) = (modules.join(format!("{module}.rs")), modules.join(&module));
        let file = if sources.join(&alone).exists() {
            alone
        } else {
            folder.join("mod.rs")
        };
        search(sources, &file, &folder, sites);
    }
}

/// Rewrites a file's text with a switch for each of its sites, preserving line numbers. The sites must not be nested.
pub fn with_switches(text: &str, mut sites: Vec<(usize, &Site)>) -> String {
    sites.sort_by_key(|(_, site)| site.range.start);
    let (mut out, mut done) = (String::new(), 0);
    for (number, Site { range, defect, .. }) in sites {
        let (original, is_on) = (&text[range.clone()], format!("crate::switch::is_on({number})"));
        out += &text[done..range.start];
        let switched = match defect {
            Defect::Replace(other) => format!("(if {is_on} {{ {other} }} else {{ {original} }})"),
            Defect::Boundary([left, right], [good, bad]) => format!(
                "(match (&({left}), &({right})) {{ (a, b) => crate::switch::choose({number}, a {good} b, a {bad} b) }})"
            ),
            Defect::Never => format!("crate::switch::choose({number}, {original}, false)"),
            Defect::Omit => format!("if !{is_on} {{ {original} }}"),
        };
        out += &in_one_line(&switched);
        out += &"\n".repeat(original.matches('\n').count());
        done = range.end;
    }
    out + &text[done..]
}

/// Joins code into one line, dropping its comments.
fn in_one_line(code: &str) -> String {
    let lines = code.lines().filter_map(|line| line.split("// ").next());
    lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

impl Site {
    /// Whether the two share any code.
    pub fn overlaps(&self, other: &Site) -> bool {
        self.file == other.file && self.range.start < other.range.end && other.range.start < self.range.end
    }

    /// Whether the mutation leaves out a call or an assignment.
    pub fn is_omission(&self) -> bool {
        matches!(self.defect, Defect::Omit)
    }
}

struct Finder<'a> {
    file: &'a Path,
    text: &'a str,
    sites: &'a mut Vec<Site>,
    /// The submodules that are in separate files.
    modules: Vec<String>,
    /// The function that is being searched.
    function: String,
}

impl Finder<'_> {
    fn add(&mut self, node: &impl Spanned, defect: Defect) {
        let range = node.span().byte_range();
        let code = in_one_line(&self.text[range.clone()]);
        // Skip quirks, which are defects already, and code that reports events, since omitting an event does not change
        // a node's behaviour.
        if ["quirks", ".trace(", ".reached("]
            .iter()
            .any(|word| code.contains(word))
        {
            return;
        }
        let code: String = match code.chars().count() {
            0..70 => code,
            _ => code.chars().take(69).chain(['…']).collect(),
        };
        let change = match &defect {
            Defect::Replace(other) => format!("`{code}` is `{}`", in_one_line(other)),
            Defect::Boundary(_, [_, other]) => format!("`{code}` has `{other}`"),
            Defect::Never => format!("`{code}` is never true"),
            Defect::Omit => format!("`{code}` is left out"),
        };
        let function = format!("{} {}", self.file.display(), self.function);
        let name = format!("{function} {change}");
        // A function may contain the same code twice, so take the first unused id.
        let mut ids = (0..).map(|nth| format!("{:08x}", xxh3_64(format!("{name} {nth}").as_bytes()) as u32));
        let id = ids.find(|id| self.sites.iter().all(|site| site.id != *id));
        self.sites.push(Site {
            id: id.expect("there are more ids than places"),
            file: self.file.to_owned(),
            line: node.span().start().line,
            change,
            is_in_transactions: TRANSACTION_WORDS.iter().any(|word| function.contains(word)),
            is_in_operations: OPERATION_WORDS.iter().any(|word| function.contains(word)),
            range,
            defect,
        });
    }

    fn text_of(&self, part: &impl Spanned) -> &str {
        &self.text[part.span().byte_range()]
    }

    fn is_for_tests(attributes: &[syn::Attribute]) -> bool {
        attributes.iter().any(|attribute| match &attribute.meta {
            syn::Meta::List(list) => list.path.is_ident("cfg") && list.tokens.to_string().contains("test"),
            _ => false,
        })
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if Self::is_for_tests(&item.attrs) {
            return;
        }
        match &item.content {
            Some(_) => visit::visit_item_mod(self, item),
            None => self.modules.push(item.ident.to_string()),
        }
    }

    fn visit_item_impl(&mut self, item: &'ast syn::ItemImpl) {
        let formatting_traits = ["Debug", "Display"];
        let is_for_people = item.trait_.as_ref().is_some_and(|(path, _)| {
            let name = path.segments.last().map(|segment| segment.ident.to_string());
            name.is_some_and(|name| formatting_traits.contains(&&*name))
        });
        if !Self::is_for_tests(&item.attrs) && !is_for_people {
            visit::visit_item_impl(self, item);
        }
    }

    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        if !Self::is_for_tests(&item.attrs) && item.sig.constness.is_none() {
            self.function = item.sig.ident.to_string();
            visit::visit_item_fn(self, item);
        }
    }

    fn visit_impl_item_fn(&mut self, item: &'ast syn::ImplItemFn) {
        if !Self::is_for_tests(&item.attrs) && item.sig.constness.is_none() {
            self.function = item.sig.ident.to_string();
            visit::visit_impl_item_fn(self, item);
        }
    }

    // Skip code that is evaluated at compile time, which cannot hold a run-time switch.
    fn visit_item_const(&mut self, _: &'ast syn::ItemConst) {}
    fn visit_impl_item_const(&mut self, _: &'ast syn::ImplItemConst) {}
    fn visit_item_static(&mut self, _: &'ast syn::ItemStatic) {}
    fn visit_type(&mut self, _: &'ast syn::Type) {}
    fn visit_pat(&mut self, _: &'ast syn::Pat) {}
    fn visit_expr_repeat(&mut self, repeat: &'ast syn::ExprRepeat) {
        self.visit_expr(&repeat.expr);
    }

    fn visit_expr_binary(&mut self, binary: &'ast syn::ExprBinary) {
        use syn::BinOp::{Add, And, Eq, Ge, Gt, Le, Lt, Ne, Or};
        let (left, right) = (self.text_of(&binary.left), self.text_of(&binary.right));
        let boundary = |operators| Some(Defect::Boundary([left.to_owned(), right.to_owned()], operators));
        let instead = |operator| Some(Defect::Replace(format!("{left} {operator} {right}")));
        let defect = match binary.op {
            _ if has_let(&binary.left) || has_let(&binary.right) => None,
            Lt(_) => boundary(["<", "<="]),
            Le(_) => boundary(["<=", "<"]),
            Gt(_) => boundary([">", ">="]),
            Ge(_) => boundary([">=", ">"]),
            Eq(_) => instead("!="),
            Ne(_) => instead("=="),
            And(_) => instead("||"),
            Or(_) => instead("&&"),
            Add(_) if matches!(*binary.right, syn::Expr::Lit(_)) => Some(Defect::Replace(left.to_owned())),
            _ => None,
        };
        if let Some(defect) = defect {
            self.add(binary, defect);
        }
        visit::visit_expr_binary(self, binary);
    }

    fn visit_expr_unary(&mut self, unary: &'ast syn::ExprUnary) {
        if let syn::UnOp::Not(_) = unary.op {
            self.add(unary, Defect::Replace(self.text_of(&unary.expr).to_owned()));
        }
        visit::visit_expr_unary(self, unary);
    }

    fn visit_expr_method_call(&mut self, call: &'ast syn::ExprMethodCall) {
        let other = match &*call.method.to_string() {
            "min" if call.args.len() == 1 => Some("max"),
            "max" if call.args.len() == 1 => Some("min"),
            _ => None,
        };
        if let Some(other) = other {
            let (receiver, argument) = (self.text_of(&call.receiver), self.text_of(&call.args[0]));
            self.add(call, Defect::Replace(format!("{receiver}.{other}({argument})")));
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_if(&mut self, branch: &'ast syn::ExprIf) {
        if !has_let(&branch.cond) {
            self.add(&branch.cond, Defect::Never);
        }
        visit::visit_expr_if(self, branch);
    }

    fn visit_arm(&mut self, arm: &'ast syn::Arm) {
        // A guard is part of the pattern, which `visit_pat` skips.
        if let syn::Pat::Guard(syn::PatGuard { guard, .. }) = &arm.pat {
            if !has_let(guard) {
                self.add(guard, Defect::Never);
            }
            self.visit_expr(guard);
        }
        visit::visit_arm(self, arm);
    }

    fn visit_stmt(&mut self, statement: &'ast syn::Stmt) {
        use syn::Expr::{Assign, Binary, Call, MethodCall};
        // As a statement, a binary expression is a compound assignment.
        if let syn::Stmt::Expr(MethodCall(_) | Call(_) | Assign(_) | Binary(_), Some(_)) = statement {
            self.add(statement, Defect::Omit);
        }
        visit::visit_stmt(self, statement);
    }
}

/// Whether a condition contains `let`, and so cannot be wrapped in a switch.
fn has_let(condition: &syn::Expr) -> bool {
    match condition {
        syn::Expr::Let(_) => true,
        syn::Expr::Binary(binary) => has_let(&binary.left) || has_let(&binary.right),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_sites_inside_a_match_guard() {
        let text = "fn f() { match reply { Some(answer) if !answer.is_empty() => 1, _ => 0 } }";
        let mut sites = Vec::new();
        let mut finder = Finder {
            file: Path::new("lib.rs"),
            text,
            sites: &mut sites,
            modules: Vec::new(),
            function: String::new(),
        };
        finder.visit_file(&syn::parse_file(text).expect("it is Rust"));
        assert_eq!(
            Vec::from_iter(sites.iter().map(|site| site.change.as_str())),
            [
                "`!answer.is_empty()` is never true",
                "`!answer.is_empty()` is `answer.is_empty()`"
            ]
        );
    }
}
