//! The summary table of a mutation run.

use crate::hunt::HuntOutcome;
use crate::sites::Site;
use crate::survivors::is_harmless;

/// How many mutants of each kind were found.
pub fn table(results: &[(&Site, HuntOutcome)]) -> String {
    let row = |name: &str, is_counted: fn(&Site) -> bool| {
        let mut counts = [0; 5];
        for (site, end) in results.iter().filter(|(site, _)| is_counted(site)) {
            let column = match end {
                HuntOutcome::Found { .. } => 1,
                _ if is_harmless(site) => 4,
                HuntOutcome::Survived { .. } => 2,
                HuntOutcome::NotReached => 3,
            };
            counts[0] += 1;
            counts[column] += 1;
        }
        format!("| {name} | {} |", counts.map(|count| count.to_string()).join(" | "))
    };
    [
        "| mutants | drawn | found | reached but missed | never reached | labelled harmless |".to_owned(),
        "|---|--:|--:|--:|--:|--:|".to_owned(),
        row("omissions", Site::is_omission),
        row("in transactions", |site| site.is_in_transactions),
        row("in operations", |site| site.is_in_operations),
        row("all", |_| true),
    ]
    .join("\n")
}
