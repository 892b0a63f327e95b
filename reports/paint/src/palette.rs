//! Reduces an image to the 256 colours of an indexed PNG, which is less than half the size of an RGB one.
//!
//! A plot has a few flat colours, plus blends of them along edges. The flat colours are the most frequent and are kept
//! exactly, while a blend is replaced by a similar colour. General-purpose quantizers shift flat colours too, and take
//! longer than the drawing itself.

use std::cmp::Reverse;

type Rgb = [u8; 3];

/// How many of the most frequent colours count as flat.
const FLAT: usize = 16;
/// The maximum colour error of a blend, tried in increasing order. The list is short because each attempt compares all
/// colours.
const TOLERANCES: [u8; 9] = [0, 3, 6, 10, 14, 20, 32, 64, u8::MAX];
const BUCKETS: usize = 4096;

/// A run-length encoded image, in row-major order.
pub struct Runs {
    /// Each colour, with its number of pixels.
    colours: Vec<(Rgb, usize)>,
    /// A hash table from colour to indices into `colours`.
    buckets: Vec<Vec<usize>>,
    /// Each run's index into `colours`, and its length in pixels.
    runs: Vec<(usize, usize)>,
}

impl Runs {
    pub fn new() -> Runs {
        Runs {
            colours: Vec::new(),
            buckets: vec![Vec::new(); BUCKETS],
            runs: Vec::new(),
        }
    }

    /// Appends pixels of one colour.
    #[inline]
    pub fn push(&mut self, colour: Rgb, length: usize) {
        match self.runs.last_mut() {
            Some((index, last)) if self.colours[*index].0 == colour => *last += length,
            _ => {
                let index = self.index_of(colour);
                self.runs.push((index, length));
            }
        }
    }

    fn index_of(&mut self, colour: Rgb) -> usize {
        let hash = (usize::from(colour[0]) * 61 + usize::from(colour[1])) * 61 + usize::from(colour[2]);
        let candidates = &mut self.buckets[hash % BUCKETS];
        if let Some(index) = candidates.iter().find(|index| self.colours[**index].0 == colour) {
            return *index;
        }
        candidates.push(self.colours.len());
        self.colours.push((colour, 0));
        self.colours.len() - 1
    }

    /// The image's palette, and each pixel's index in it.
    pub fn indexed(mut self) -> (Vec<Rgb>, Vec<u8>) {
        for (index, length) in &self.runs {
            self.colours[*index].1 += length;
        }
        let mut ranked = self.colours.clone();
        ranked.sort_unstable_by_key(|(colour, count)| (Reverse(*count), *colour));
        let ranked: Vec<Rgb> = ranked.into_iter().map(|(colour, _)| colour).collect();
        let palette = TOLERANCES.into_iter().find_map(|tolerance| palette(&ranked, tolerance));
        let palette = palette.expect("with the largest tolerance one colour covers all");
        let entries: Vec<u8> = self
            .colours
            .iter()
            .map(|(colour, _)| nearest(&palette, *colour))
            .collect();
        let mut indices = vec![0; self.colours.iter().map(|(_, count)| count).sum()];
        let mut start = 0;
        for (index, length) in self.runs {
            indices[start..start + length].fill(entries[index]);
            start += length;
        }
        (palette, indices)
    }
}

/// The index of the first palette entry that is closest to `colour`. A manual loop, because dev builds would not inline
/// `min_by_key`.
fn nearest(palette: &[Rgb], colour: Rgb) -> u8 {
    let mut nearest = 0;
    let mut min_distance = u8::MAX;
    for (index, entry) in palette.iter().enumerate() {
        // Comparing the green channel alone rules out most entries cheaply.
        if entry[1].abs_diff(colour[1]) >= min_distance {
            continue;
        }
        let distance = distance(*entry, colour);
        if distance < min_distance {
            nearest = index;
            min_distance = distance;
        }
    }
    nearest as u8
}

/// Builds a palette from the flat colours, plus each colour that is more than `tolerance` away from all earlier
/// entries. `None` if that needs more than 256 entries.
fn palette(colours: &[Rgb], tolerance: u8) -> Option<Vec<Rgb>> {
    let mut palette: Vec<Rgb> = Vec::new();
    for &colour in colours {
        if palette.len() < FLAT || palette.iter().all(|&entry| distance(entry, colour) > tolerance) {
            if palette.len() == 256 {
                return None;
            }
            palette.push(colour);
        }
    }
    Some(palette)
}

/// The largest difference in a channel.
#[inline]
fn distance(one: Rgb, other: Rgb) -> u8 {
    let red = one[0].abs_diff(other[0]);
    let green = one[1].abs_diff(other[1]);
    let blue = one[2].abs_diff(other[2]);
    red.max(green).max(blue)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_faint_shade_is_not_taken_for_a_blend() {
        let mut runs = Runs::new();
        runs.push([253, 251, 252], 100);
        runs.push([255; 3], 200);
        for level in 0..=u8::MAX {
            runs.push([level, 0, 0], 1);
        }
        let (palette, indices) = runs.indexed();
        assert_eq!(palette[usize::from(indices[0])], [253, 251, 252]);
    }

    #[test]
    fn flat_colours_stay_exact_and_blends_stay_close() {
        let flat: [Rgb; 5] = [[255, 255, 255], [200, 30, 30], [20, 90, 220], [10, 160, 60], [0, 0, 0]];
        let mut pixels: Vec<Rgb> = flat.iter().flat_map(|colour| [*colour; 100]).collect();
        for (one, other) in flat.iter().flat_map(|one| flat.iter().map(move |other| (one, other))) {
            let blend = |share: u16| {
                [0, 1, 2].map(|at| ((u16::from(one[at]) * share + u16::from(other[at]) * (255 - share)) / 255) as u8)
            };
            pixels.extend((0..=255).map(blend));
        }
        let mut runs = Runs::new();
        for pixel in &pixels {
            runs.push(*pixel, 1);
        }
        let (palette, indices) = runs.indexed();
        assert!(palette.len() <= 256 && indices.len() == pixels.len());
        for (pixel, index) in pixels.iter().zip(indices) {
            let allowed = if flat.contains(pixel) { 0 } else { 10 };
            assert!(distance(*pixel, palette[usize::from(index)]) <= allowed, "{pixel:?}");
        }
    }
}
