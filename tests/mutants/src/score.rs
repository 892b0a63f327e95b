//! The table of a run, with what `survivors.txt` says of the mutants that no trial finds.

use std::collections::BTreeMap;

use crate::sites::Site;
use crate::trials::End;

/// Why a survivor does not count.
pub const HARMLESS: [&str; 3] = ["equivalent", "guard", "cost"];

/// What somebody who has read a survivor says that it is.
pub fn kind(site: &Site) -> &'static str {
    let mut lines = include_str!("../survivors.txt").lines();
    let line = lines.find_map(|line| line.strip_prefix(&site.id));
    line.and_then(|line| line.split_whitespace().next()).unwrap_or("unread")
}

/// How many were found, by module. A survivor that nobody has read counts as missed.
pub fn table(ends: &[(&Site, End)]) -> String {
    let (mut modules, mut all) = (BTreeMap::<String, [usize; 5]>::new(), [0; 5]);
    for (site, end) in ends {
        let column = match end {
            End::Found(..) => 0,
            End::Survived { .. } => HARMLESS
                .iter()
                .position(|of| *of == kind(site))
                .map_or(1, |place| place + 2),
        };
        modules.entry(site.module()).or_default()[column] += 1;
        all[column] += 1;
    }
    let mut text = format!(
        "| module | found | missed | {} |\n|---|--:|--:|--:|--:|--:|\n",
        HARMLESS.join(" | ")
    );
    for (module, counts) in modules.into_iter().chain([("all".to_owned(), all)]) {
        text += &format!("| {module} | {} |\n", counts.map(|count| count.to_string()).join(" | "));
    }
    let share = |of: usize| format!("{} of {of} ({} %)", all[0], all[0] * 100 / of.max(1));
    text + &format!(
        "\nunadjusted: {} found\nadjusted:   {}, without those that survivors.txt lists as harmless",
        share(ends.len()),
        share(all[0] + all[1])
    )
}
