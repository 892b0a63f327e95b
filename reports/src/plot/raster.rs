//! A scene as PNG.

use reports_paint::raster::Canvas;

use super::scene::{Mark, Scene};

/// The scene as the bytes of a PNG file.
pub fn draw(scene: &Scene) -> Result<Vec<u8>, String> {
    let mut canvas = Canvas::new(scene.width, scene.height);
    for mark in &scene.marks {
        let painted = match mark {
            Mark::Line { points, colour, width } => canvas.line(points, *colour, *width),
            Mark::Area { points, colour } => canvas.area(points, *colour),
            Mark::Disc { at, radius, colour } => canvas.disc(*at, *radius, *colour),
            Mark::Text(text) => {
                canvas.text(&text.text, (text.left(), text.at.1), text.size, text.bold, text.colour);
                Ok(())
            }
        };
        painted.map_err(|error| error.to_string())?;
    }
    canvas.into_png().map_err(|error| error.to_string())
}
