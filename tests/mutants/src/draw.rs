//! Which sites get a mutant.

use twox_hash::XxHash3_64;

use crate::sites::Site;

/// Draws sites that share no code: every second is an omission, and every third is in transactions, if any is.
///
/// A site's rank follows from its id, so most of a draw survives changes to other code.
pub fn draw(sites: &[Site], seed: u64, count: usize) -> Vec<Site> {
    let mut ranked = Vec::from_iter(sites);
    ranked.sort_by_cached_key(|site| XxHash3_64::oneshot(format!("{seed} {}", site.id).as_bytes()));
    let mut drawn: Vec<Site> = Vec::new();
    let has_transactions = sites.iter().any(|site| site.is_in_transactions);
    for index in 0..count {
        let wanted = (index % 2 == 0, has_transactions && index % 3 == 0);
        let fits = |site: &&Site| {
            (site.is_omission(), site.is_in_transactions) == wanted && drawn.iter().all(|other| !other.overlaps(site))
        };
        drawn.extend(ranked.iter().copied().find(fits).cloned());
    }
    drawn
}
