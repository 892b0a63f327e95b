//! Assigns labels to lanes (rows above a plot) so that they do not overlap.

/// The horizontal extent of an event's band and label, in pixels.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Extent {
    pub left: f64,
    pub right: f64,
}

/// The minimum gap between two labels in a lane.
const GAP: f64 = 8.0;

/// Assigns each extent, in order, to the lowest lane in which it touches no other. `None` for an extent that fits in
/// none of the `lanes` lanes.
pub fn assign(extents: &[Extent], lanes: usize) -> Vec<Option<usize>> {
    let mut taken: Vec<Vec<Extent>> = vec![Vec::new(); lanes];
    let mut lane_of = |extent: &Extent| {
        let free = |lane: &Vec<Extent>| {
            lane.iter()
                .all(|other| extent.left >= other.right + GAP || other.left >= extent.right + GAP)
        };
        let lane = taken.iter().position(free)?;
        taken[lane].push(*extent);
        Some(lane)
    };
    extents.iter().map(&mut lane_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rooms_that_touch_get_different_lanes() {
        let extents = |ends: &[(f64, f64)]| {
            ends.iter()
                .map(|&(left, right)| Extent { left, right })
                .collect::<Vec<_>>()
        };
        for (ends, lanes, placed) in [
            (&[][..], 2, vec![]),
            (&[(0.0, 50.0), (60.0, 90.0)][..], 2, vec![Some(0), Some(0)]),
            (&[(0.0, 50.0), (57.0, 90.0)][..], 2, vec![Some(0), Some(1)]),
            (
                &[(0.0, 50.0), (10.0, 60.0), (20.0, 30.0)][..],
                2,
                vec![Some(0), Some(1), None],
            ),
            // A later extent may fill a gap to the left of an earlier one.
            (
                &[(100.0, 150.0), (90.0, 160.0), (0.0, 50.0)][..],
                2,
                vec![Some(0), Some(1), Some(0)],
            ),
            (&[(0.0, 50.0)][..], 0, vec![None]),
        ] {
            assert_eq!(assign(&extents(ends), lanes), placed, "{ends:?}");
        }
    }
}
