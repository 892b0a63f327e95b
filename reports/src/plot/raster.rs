//! A scene as PNG.
//!
//! plotters paints shapes without smooth edges, so the sheet is painted larger and every square of
//! [`SAMPLES`] by [`SAMPLES`] pixels becomes one. Texts are painted here: plotters sets each glyph to a whole pixel
//! and without the space to its left.

use plotters::backend::BitMapBackend;
use plotters::prelude::{DrawingBackend, IntoDrawingArea};
use plotters::style::Color;

use super::paint::{Painted, Sheet, rgba};
use super::scene::{Colour, Mark, Point, Scene, Text};
use super::{palette, text};

/// Pixels of the image for one of the sheet: sharp on dense screens too.
const DENSITY: usize = 2;
/// Painted pixels for one of the image, each way.
const SAMPLES: usize = 2;
const SCALE: f64 = (DENSITY * SAMPLES) as f64;

/// The scene as the bytes of a PNG file. Reuse `pixels`: fresh memory of this size costs more than painting it.
pub fn draw(scene: &Scene, pixels: &mut Vec<u8>) -> Result<Vec<u8>, String> {
    let (width, height) = ((scene.width * SCALE) as usize, (scene.height * SCALE) as usize);
    pixels.clear();
    pixels.resize(width * height * 3, u8::MAX);
    {
        let backend = BitMapBackend::with_buffer(pixels, (width as u32, height as u32));
        let sheet = Sheet {
            area: backend.into_drawing_area(),
            scale: SCALE,
        };
        for mark in &scene.marks {
            paint(&sheet, mark).map_err(|error| error.to_string())?;
        }
        sheet.area.present().map_err(|error| error.to_string())?;
    }
    reduce(pixels, width);
    encode(pixels, width / SAMPLES, height / SAMPLES).map_err(|error| error.to_string())
}

fn paint<DB: DrawingBackend>(sheet: &Sheet<DB>, mark: &Mark) -> Painted<DB> {
    match mark {
        Mark::Line { points, colour, width } => paint_line(sheet, points, *colour, *width),
        Mark::Area { points, colour } => sheet.area(points, *colour),
        Mark::Disc { at, radius, colour } => sheet.disc(*at, *radius, *colour),
        Mark::Text(text) => paint_text(sheet, text),
    }
}

/// Each segment by itself, with a disc at each bend: the outline that plotters makes of a whole line has spikes where
/// segments are shorter than the line is wide. The line is opaque, so painting a pixel twice does not show.
fn paint_line<DB: DrawingBackend>(sheet: &Sheet<DB>, points: &[Point], colour: Colour, width: f64) -> Painted<DB> {
    let half = width / 2.0;
    for pair in points.windows(2) {
        let ((x0, y0), (x1, y1)) = (pair[0], pair[1]);
        let (dx, dy) = (x1 - x0, y1 - y0);
        let length = (dx * dx + dy * dy).sqrt();
        if length > 0.0 {
            let (nx, ny) = (-dy / length * half, dx / length * half);
            sheet.area(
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

fn paint_text<DB: DrawingBackend>(sheet: &Sheet<DB>, text: &Text) -> Painted<DB> {
    let colour = rgba(text.colour);
    let at = (text.left() * SCALE, text.at.1 * SCALE);
    let mut result = Ok(());
    text::pixels(&text.text, text.size * SCALE, text.bold, at, |x, y, coverage| {
        if coverage > 0.0 && result.is_ok() {
            result = sheet.area.draw_pixel((x, y), &colour.mix(coverage));
        }
    });
    result
}

/// Replaces every square of two by two pixels with its mean.
fn reduce(pixels: &mut Vec<u8>, width: usize) {
    const { assert!(SAMPLES == 2) };
    const BLOCK: usize = 32 * 3;
    let (stride, mut length, mut row) = (width * 3, 0, Vec::new());
    for index in 0..pixels.len() / (2 * stride) {
        let (upper, lower) = pixels[2 * index * stride..][..2 * stride].split_at(stride);
        row.clear();
        for (upper, lower) in upper.chunks(BLOCK).zip(lower.chunks(BLOCK)) {
            // Most of a plot is of one colour.
            if upper == lower && upper[3..] == upper[..upper.len() - 3] {
                row.extend_from_slice(&upper[..upper.len() / 6 * 3]);
                continue;
            }
            for (upper, lower) in upper.as_chunks::<6>().0.iter().zip(lower.as_chunks::<6>().0) {
                let sum = |pair: &[u8; 6], channel: usize| u16::from(pair[channel]) + u16::from(pair[channel + 3]);
                let mean = |channel| ((sum(upper, channel) + sum(lower, channel)) / 4) as u8;
                row.extend_from_slice(&[mean(0), mean(1), mean(2)]);
            }
        }
        pixels[length..][..row.len()].copy_from_slice(&row);
        length += row.len();
    }
    pixels.truncate(length);
}

fn encode(pixels: &[u8], width: usize, height: usize) -> Result<Vec<u8>, png::EncodingError> {
    let (palette, indices) = palette::indexed(pixels.as_chunks().0);
    let mut bytes = Vec::new();
    let mut encoder = png::Encoder::new(&mut bytes, width as u32, height as u32);
    encoder.set_color(png::ColorType::Indexed);
    encoder.set_palette(palette.as_flattened());
    encoder.set_depth(png::BitDepth::Eight);
    // Plots are white with a few colours: rows without a filter make the smallest files, and the quickest.
    encoder.set_deflate_compression(png::DeflateCompression::Level(5));
    encoder.set_filter(png::Filter::NoFilter);
    let mut writer = encoder.write_header()?;
    writer.write_image_data(&indices)?;
    writer.finish()?;
    Ok(bytes)
}
