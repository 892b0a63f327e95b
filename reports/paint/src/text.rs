//! The embedded font of the plots: measures, shortens and rasterizes text.
//!
//! The font is Inter (SIL Open Font License, see `fonts/`), reduced to Latin letters, digits and symbols. It is
//! compiled in, so that plots have the same layout everywhere, even on a machine without fonts.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use ab_glyph::{Font, FontRef, PxScale, ScaleFont};

const REGULAR: &[u8] = include_bytes!("../../fonts/Inter-Regular.ttf");
const SEMI_BOLD: &[u8] = include_bytes!("../../fonts/Inter-SemiBold.ttf");
/// The `font-family` list for SVG output, in order of preference.
pub const FAMILIES: &str = "Inter, Helvetica, Arial, sans-serif";
/// The first font of [`FAMILIES`], for embedding in an SVG: the WOFF2 file for each CSS font weight.
pub const EMBEDDED: [(&str, &[u8]); 2] = [
    ("normal", include_bytes!("../../fonts/Inter-Regular.woff2")),
    ("bold", include_bytes!("../../fonts/Inter-SemiBold.woff2")),
];

static FONTS: LazyLock<[FontRef<'static>; 2]> =
    LazyLock::new(|| [REGULAR, SEMI_BOLD].map(|bytes| FontRef::try_from_slice(bytes).expect("the font was tested")));

fn font(bold: bool) -> &'static FontRef<'static> {
    &FONTS[usize::from(bold)]
}

/// Converts a font size (em) to the scale of ab_glyph, which sizes fonts by their height.
fn scale(size: f64, bold: bool) -> PxScale {
    let font = font(bold);
    let units = font.units_per_em().expect("the font states its em");
    PxScale::from(size as f32 * font.height_unscaled() / units)
}

/// The width of a line of text at font size `size`.
pub fn width(text: &str, size: f64, bold: bool) -> f64 {
    let font = font(bold).as_scaled(scale(size, bold));
    text.chars().map(|c| f64::from(font.h_advance(font.glyph_id(c)))).sum()
}

/// A pixel that a glyph covers: its x and y offsets from the pen position, and its coverage in 256ths.
pub type Covered = (i16, i16, u16);

/// The glyphs that have been rasterized, by character, size and weight.
#[derive(Default)]
pub struct Glyphs(BTreeMap<(char, u64, bool), Vec<Covered>>);

impl Glyphs {
    /// The pixels of a character at font size `size`, and its advance width.
    pub fn get(&mut self, character: char, size: f64, bold: bool) -> (&[Covered], f64) {
        let font = font(bold).as_scaled(scale(size, bold));
        let pixels = self.0.entry((character, size.to_bits(), bold)).or_insert_with(|| {
            let mut pixels = Vec::new();
            if let Some(outline) = font.outline_glyph(font.scaled_glyph(character)) {
                let corner = outline.px_bounds().min;
                outline.draw(|x, y, coverage| {
                    let coverage = (coverage.clamp(0.0, 1.0) * 256.0).round() as u16;
                    if coverage > 0 {
                        pixels.push((corner.x as i16 + x as i16, corner.y as i16 + y as i16, coverage));
                    }
                });
            }
            pixels
        });
        (pixels, f64::from(font.h_advance(font.glyph_id(character))))
    }
}

/// Truncates text that is wider than `max_width`, ending it with `…`.
pub fn cut(text: &str, size: f64, bold: bool, max_width: f64) -> String {
    fit(text, max_width, size, bold, |text, kept| {
        format!("{}…", text.chars().take(kept).collect::<String>().trim_end())
    })
}

/// Like `cut`, but keeps the end of the text, which is where paths in the same folder differ.
pub fn cut_front(text: &str, size: f64, bold: bool, max_width: f64) -> String {
    let all = text.chars().count();
    fit(text, max_width, size, bold, |text, kept| {
        format!("…{}", text.chars().skip(all - kept).collect::<String>())
    })
}

fn fit(text: &str, max_width: f64, size: f64, bold: bool, shorten: impl Fn(&str, usize) -> String) -> String {
    if width(text, size, bold) <= max_width {
        return text.to_owned();
    }
    let lengths: Vec<usize> = (0..text.chars().count()).collect();
    let fitting = lengths.partition_point(|kept| width(&shorten(text, *kept), size, bold) <= max_width);
    fitting
        .checked_sub(1)
        .map_or_else(String::new, |kept| shorten(text, kept))
}

/// Wraps text at whitespace into at most `lines` lines. Text that does not fit is truncated with `…`.
pub fn wrap(text: &str, size: f64, max_width: f64, lines: usize) -> Vec<String> {
    let mut wrapped: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        let joined = wrapped.last().map(|line| format!("{line} {word}"));
        match joined {
            // The last line takes all remaining words, and is truncated below.
            Some(joined) if wrapped.len() == lines || width(&joined, size, false) <= max_width => {
                *wrapped.last_mut().expect("it was just joined to") = joined;
            }
            _ => wrapped.push(word.to_owned()),
        }
    }
    wrapped.iter().map(|line| cut(line, size, false, max_width)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn widths_grow_with_text_size_and_weight() {
        assert_eq!(width("", 12.0, false), 0.0);
        let narrow = width("ill", 12.0, false);
        assert!(narrow > 0.0 && narrow < width("www", 12.0, false));
        assert!((width("ill", 24.0, false) - 2.0 * narrow).abs() < 0.01);
        assert!(width("records", 12.0, true) > width("records", 12.0, false));
    }

    #[test]
    fn painted_pixels_lie_within_the_measured_width() {
        let mut glyphs = Glyphs::default();
        for bold in [false, true] {
            let text = "kill broker 1 — 1,234 × …";
            let mut right = 0;
            let mut sum = 0.0;
            let mut pen = 10.0;
            for character in text.chars() {
                let (pixels, advance) = glyphs.get(character, 40.0, bold);
                for &(x, y, coverage) in pixels {
                    let x = pen as i16 + x;
                    assert!(x >= 10 && (-40..12).contains(&y), "{x} {y}");
                    right = right.max(x);
                    sum += f64::from(coverage) / 256.0;
                }
                pen += advance;
            }
            let end = 10.0 + width(text, 40.0, bold);
            assert!(
                f64::from(right) <= end && f64::from(right) > end - 10.0,
                "{right} {end}"
            );
            assert!(sum > 1000.0);
        }
    }

    #[test]
    fn what_has_no_room_is_cut() {
        let max_width = width("durability/", 14.0, false);
        assert_eq!(cut("durability/", 14.0, false, max_width), "durability/");
        assert_eq!(cut("durability/leader killed", 14.0, false, max_width), "durabilit…");
        assert_eq!(cut_front("durability/leader", 14.0, false, max_width), "…/leader");
        assert_eq!(cut("wide", 14.0, false, 0.0), "");
    }

    #[test]
    fn text_wraps_at_blanks_and_the_last_line_is_cut() {
        let max_width = width("an acknowledged", 14.0, false);
        let wrap = |lines| wrap("an acknowledged write  outlives its leader", 14.0, max_width, lines);
        assert_eq!(wrap(3), ["an acknowledged", "write outlives its", "leader"]);
        assert_eq!(wrap(2), ["an acknowledged", "write outlives it…"]);
        assert!(super::wrap("  ", 14.0, max_width, 2).is_empty());
    }
}
