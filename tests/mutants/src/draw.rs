//! Selects the mutation sites to test.

use xxhash_rust::xxh3::xxh3_64;

use crate::sites::Site;

/// Draws sites that do not overlap. Every second site is an omission, and every third is in transaction code, if there
/// are any such sites. With `operations`, half of the sites are in operations code, and every third of the rest is in
/// transaction code.
///
/// Sites are ranked by a hash of their id, so a draw stays mostly the same when other code changes.
pub fn draw(sites: &[Site], seed: u64, count: usize, operations: bool) -> Vec<Site> {
    let mut ranked = Vec::from_iter(sites);
    ranked.sort_by_cached_key(|site| xxh3_64(format!("{seed} {}", site.id).as_bytes()));
    let mut drawn: Vec<Site> = Vec::new();
    let has_transactions = sites.iter().any(|site| site.is_in_transactions);
    for index in 0..count {
        let in_operations = operations && index < count / 2;
        let in_transactions = has_transactions && !in_operations && index % 3 == 0;
        let fits = |site: &&Site| {
            site.is_omission() == (index % 2 == 0)
                && site.is_in_transactions == in_transactions
                && (!operations || site.is_in_operations == in_operations)
                && drawn.iter().all(|other| !other.overlaps(site))
        };
        drawn.extend(ranked.iter().copied().find(fits).cloned());
    }
    drawn
}

/// Appends the sites with these ids to `mutants`, and prints those that cannot be planted.
pub fn add<'a>(sites: &[Site], ids: impl Iterator<Item = &'a str>, mutants: &mut Vec<Site>) {
    for id in ids {
        match sites.iter().find(|site| site.id == id) {
            None => println!("skipping {id}: its code has changed"),
            Some(site) if mutants.iter().any(|other| other.overlaps(site)) => {
                println!("skipping {id}: it overlaps another mutant");
            }
            Some(site) => mutants.push(site.clone()),
        }
    }
}
