//! Renders shapes and text to PNG.
//!
//! plotters does not anti-alias shapes, so the sheet is painted larger and each square of [`SAMPLES`] by [`SAMPLES`]
//! pixels is averaged into one. Text is painted by this module, because plotters ignores each glyph's left side
//! bearing.

use std::sync::{Mutex, MutexGuard, PoisonError};

use plotters::backend::BitMapBackend;
use plotters::element::Rectangle;
use plotters::prelude::{DrawingBackend, IntoDrawingArea};
use plotters::style::Color;

use crate::palette::Runs;
use crate::sheet::{Painted, Sheet, rgba};
use crate::text::Glyphs;
use crate::{Colour, Point};

/// Image pixels per layout unit, so that plots are sharp on high-density screens.
const DENSITY: usize = 2;
/// The supersampling factor: painted pixels per image pixel, in each direction.
const SAMPLES: usize = 2;
const SCALE: f64 = (DENSITY * SAMPLES) as f64;

/// An image that is being painted. Canvases are reused, because allocating this much fresh memory costs more than
/// painting it.
#[derive(Default)]
pub struct Canvas {
    /// RGB bytes. All white whenever the canvas is not in use.
    pixels: Vec<u8>,
    width: usize,
    height: usize,
    glyphs: Glyphs,
}

/// The pool of unused canvases. It is global rather than thread-local, because each trial runs on its own thread.
fn spare_canvases() -> MutexGuard<'static, Vec<Canvas>> {
    static SPARE: Mutex<Vec<Canvas>> = Mutex::new(Vec::new());
    SPARE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Canvas {
    /// A white sheet of this size.
    pub fn new(width: f64, height: f64) -> Canvas {
        let mut canvas = spare_canvases().pop().unwrap_or_default();
        canvas.width = (width * SCALE) as usize;
        canvas.height = (height * SCALE) as usize;
        canvas.pixels.resize(canvas.width * canvas.height * 3, u8::MAX);
        canvas
    }

    /// Paints an opaque line through at least two points.
    pub fn line(&mut self, points: &[Point], colour: Colour, width: f64) -> Painted<BitMapBackend<'_>> {
        paint_line(&self.sheet(), points, colour, width)
    }

    /// Paints a filled polygon.
    pub fn area(&mut self, points: &[Point], colour: Colour) -> Painted<BitMapBackend<'_>> {
        paint_area(&self.sheet(), points, colour)
    }

    /// Paints a filled disc.
    pub fn disc(&mut self, at: Point, radius: f64, colour: Colour) -> Painted<BitMapBackend<'_>> {
        self.sheet().disc(at, radius, colour)
    }

    /// Paints text with its baseline starting at `start`. `size` is the font size (em).
    pub fn text(&mut self, text: &str, start: Point, size: f64, bold: bool, colour: Colour) {
        let (pixels, _) = self.pixels.as_chunks_mut::<3>();
        let (red, green, blue) = colour.rgb;
        let opacity = (colour.alpha * 256.0).round() as u32;
        // Snap glyphs to whole image pixels, so that each looks the same everywhere and compresses well.
        let snapped = |position: f64| (position / SAMPLES as f64).round() as i32 * SAMPLES as i32;
        let baseline = snapped(start.1 * SCALE);
        let mut pen = start.0 * SCALE;
        for character in text.chars() {
            let (covered, advance) = self.glyphs.get(character, size * SCALE, bold);
            let left = snapped(pen);
            for &(right, down, coverage) in covered {
                let x = left + i32::from(right);
                let y = baseline + i32::from(down);
                if x >= 0 && y >= 0 && (x as usize) < self.width && (y as usize) < self.height {
                    let alpha = u32::from(coverage) * opacity / 256;
                    let blend =
                        |old: u8, new: u8| ((u32::from(old) * (256 - alpha) + u32::from(new) * alpha) / 256) as u8;
                    let pixel = &mut pixels[y as usize * self.width + x as usize];
                    *pixel = [blend(pixel[0], red), blend(pixel[1], green), blend(pixel[2], blue)];
                }
            }
            pen += advance;
        }
    }

    /// Encodes the image as PNG, and returns the canvas to the pool.
    pub fn into_png(mut self) -> Result<Vec<u8>, png::EncodingError> {
        let runs = downsample(&mut self.pixels, self.width);
        let encoded = encode(runs, self.width / SAMPLES, self.height / SAMPLES);
        spare_canvases().push(self);
        encoded
    }

    fn sheet(&mut self) -> Sheet<BitMapBackend<'_>> {
        let size = (self.width as u32, self.height as u32);
        Sheet {
            area: BitMapBackend::with_buffer(&mut self.pixels, size).into_drawing_area(),
            scale: SCALE,
        }
    }
}

/// Paints a polygon, as a rectangle where possible. plotters fills a tall polygon column by column, which misses the
/// cache at every pixel, but fills a rectangle row by row.
fn paint_area<DB: DrawingBackend>(sheet: &Sheet<DB>, points: &[Point], colour: Colour) -> Painted<DB> {
    if let [a, b, c, d] = *points {
        let [a, b, c, d] = [sheet.pixel(a), sheet.pixel(b), sheet.pixel(c), sheet.pixel(d)];
        let others = [(c.0, a.1), (a.0, c.1)];
        if [b, d] == others || [d, b] == others {
            let corners = [(a.0.min(c.0), a.1.min(c.1)), (a.0.max(c.0), a.1.max(c.1))];
            return sheet.area.draw(&Rectangle::new(corners, rgba(colour).filled()));
        }
    }
    sheet.area(points, colour)
}

/// Paints each segment separately, with a disc at each bend, because plotters' outline of a whole line has spikes where
/// segments are shorter than the line is wide. The line is opaque, so overlaps do not show.
fn paint_line<DB: DrawingBackend>(sheet: &Sheet<DB>, points: &[Point], colour: Colour, width: f64) -> Painted<DB> {
    let half = width / 2.0;
    for pair in points.windows(2) {
        let ((x0, y0), (x1, y1)) = (pair[0], pair[1]);
        let (dx, dy) = (x1 - x0, y1 - y0);
        let length = (dx * dx + dy * dy).sqrt();
        if length > 0.0 {
            let (nx, ny) = (-dy / length * half, dx / length * half);
            paint_area(
                sheet,
                &[
                    (x0 + nx, y0 + ny),
                    (x1 + nx, y1 + ny),
                    (x1 - nx, y1 - ny),
                    (x0 - nx, y0 - ny),
                ],
                colour,
            )?;
        }
    }
    let bends = points.get(1..points.len() - 1).unwrap_or_default();
    bends.iter().try_for_each(|bend| sheet.disc(*bend, half, colour))
}

/// Downsamples by averaging each 2×2 square of pixels. Also resets each row to white while it is still in the cache.
fn downsample(pixels: &mut [u8], width: usize) -> Runs {
    let mut runs = Runs::new();
    for rows in pixels.chunks_exact_mut(SAMPLES * width * 3) {
        let (upper, lower) = rows.split_at_mut(width * 3);
        downsample_block(upper, lower, &mut runs);
    }
    runs
}

/// Downsamples a pair of rows. Most of a plot is one colour, so the rows are split in half recursively until a part is
/// uniform or short.
fn downsample_block(upper: &mut [u8], lower: &mut [u8], runs: &mut Runs) {
    const { assert!(SAMPLES == 2) };
    const SHORT: usize = 12;
    let squares = upper.len() / 6;
    if upper[3..] == upper[..upper.len() - 3] && upper == lower {
        let colour = [upper[0], upper[1], upper[2]];
        runs.push(colour, squares);
        if colour == [u8::MAX; 3] {
            return;
        }
    } else if squares > SHORT {
        let middle = squares / 2 * 6;
        downsample_block(&mut upper[..middle], &mut lower[..middle], runs);
        return downsample_block(&mut upper[middle..], &mut lower[middle..], runs);
    } else {
        let sum = |row: &[u8], at: usize| u16::from(row[at]) + u16::from(row[at + 3]);
        let mean = |at: usize| ((sum(upper, at) + sum(lower, at)) / 4) as u8;
        for square in 0..squares {
            runs.push([mean(6 * square), mean(6 * square + 1), mean(6 * square + 2)], 1);
        }
    }
    upper.fill(u8::MAX);
    lower.fill(u8::MAX);
}

fn encode(runs: Runs, width: usize, height: usize) -> Result<Vec<u8>, png::EncodingError> {
    let (palette, indices) = runs.indexed();
    let mut bytes = Vec::new();
    let mut encoder = png::Encoder::new(&mut bytes, width as u32, height as u32);
    encoder.set_color(png::ColorType::Indexed);
    encoder.set_palette(palette.as_flattened());
    encoder.set_depth(png::BitDepth::Eight);
    // Plots are mostly white with a few colours, so unfiltered rows give the smallest files and the fastest encoding.
    encoder.set_filter(png::Filter::NoFilter);
    // Level 1 is faster, but its files are 50 % larger.
    encoder.set_deflate_compression(png::DeflateCompression::Level(5));
    let mut writer = encoder.write_header()?;
    writer.write_image_data(&indices)?;
    writer.finish()?;
    Ok(bytes)
}
