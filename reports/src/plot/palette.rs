//! Reduces an image to the 256 colours of an indexed PNG, which is less than half the size of an RGB one.
//!
//! A plot has a few flat colours, and blends of them along edges. The flat ones are the most frequent and stay exact; a
//! blend moves to a neighbour. General-purpose quantizers shift flat colours too, and take longer than drawing does.

use std::cmp::Reverse;
use std::collections::BTreeMap;

type Rgb = [u8; 3];

/// The palette of an image, and each pixel's index in it.
pub fn indexed(pixels: &[Rgb]) -> (Vec<Rgb>, Vec<u8>) {
    let runs = runs(pixels);
    let mut counts: BTreeMap<Rgb, usize> = BTreeMap::new();
    for run in &runs {
        *counts.entry(run[0]).or_default() += run.len();
    }
    let mut colours: Vec<Rgb> = counts.keys().copied().collect();
    colours.sort_by_cached_key(|colour| Reverse(counts[colour]));
    let palette = (0..=u8::MAX).find_map(|tolerance| palette(&colours, tolerance));
    let palette = palette.expect("with the largest tolerance one colour covers all");
    let nearest = |colour: Rgb| {
        let entries = (0..=u8::MAX).zip(&palette);
        let nearest = entries.min_by_key(|(_, entry)| distance(**entry, colour));
        (colour, nearest.map_or(0, |(index, _)| index))
    };
    let index_of: BTreeMap<Rgb, u8> = colours.into_iter().map(nearest).collect();
    let mut indices = Vec::with_capacity(pixels.len());
    for run in runs {
        indices.resize(indices.len() + run.len(), index_of[&run[0]]);
    }
    (palette, indices)
}

/// Splits pixels into runs of one colour. Most are long, so they are compared a block at a time.
fn runs(mut pixels: &[Rgb]) -> Vec<&[Rgb]> {
    const BLOCK: usize = 16;
    let mut runs = Vec::new();
    while let Some(first) = pixels.first() {
        let mut length = 1;
        while pixels.len() >= length + BLOCK && pixels[length..][..BLOCK] == pixels[length - 1..][..BLOCK] {
            length += BLOCK;
        }
        length += pixels[length..].iter().take_while(|pixel| *pixel == first).count();
        runs.push(&pixels[..length]);
        pixels = &pixels[length..];
    }
    runs
}

/// Takes each colour that is further than `tolerance` from those before it; `None` if there are more than 256 such.
fn palette(colours: &[Rgb], tolerance: u8) -> Option<Vec<Rgb>> {
    let mut palette: Vec<Rgb> = Vec::new();
    for &colour in colours {
        if palette.iter().all(|&entry| distance(entry, colour) > tolerance) {
            if palette.len() == 256 {
                return None;
            }
            palette.push(colour);
        }
    }
    Some(palette)
}

/// The largest difference in a channel.
fn distance(one: Rgb, other: Rgb) -> u8 {
    let [red, green, blue] = [0, 1, 2].map(|channel| one[channel].abs_diff(other[channel]));
    red.max(green).max(blue)
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let (palette, indices) = indexed(&pixels);
        assert!(palette.len() <= 256 && indices.len() == pixels.len());
        for (pixel, index) in pixels.iter().zip(indices) {
            let allowed = if flat.contains(pixel) { 0 } else { 10 };
            assert!(distance(*pixel, palette[usize::from(index)]) <= allowed, "{pixel:?}");
        }
    }
}
