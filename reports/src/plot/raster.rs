//! Renders a drawing as PNG.

use reports_paint::raster::Canvas;

use super::drawing::{Drawing, Shape};

/// Returns the bytes of the PNG file.
pub fn draw(drawing: &Drawing) -> Result<Vec<u8>, String> {
    let mut canvas = Canvas::new(drawing.width, drawing.height);
    for shape in &drawing.shapes {
        let painted = match shape {
            Shape::Line { points, colour, width } => canvas.line(points, *colour, *width),
            Shape::Area { points, colour } => canvas.area(points, *colour),
            Shape::Disc { at, radius, colour } => canvas.disc(*at, *radius, *colour),
            Shape::Text(text) => {
                canvas.text(&text.text, (text.left(), text.at.1), text.size, text.bold, text.colour);
                Ok(())
            }
        };
        painted.map_err(|error| error.to_string())?;
    }
    canvas.into_png().map_err(|error| error.to_string())
}
