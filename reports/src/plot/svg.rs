//! Renders a drawing as SVG.

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use plotters::backend::SVGBackend;
use plotters::element::PathElement;
use plotters::prelude::{DrawingBackend, IntoDrawingArea, IntoFont};
use plotters::style::text_anchor::{HPos, Pos, VPos};
use plotters::style::{Color, FontStyle, TextStyle};
use reports_paint::sheet::{Painted, Sheet, rgba};

use super::drawing::{Anchor, Drawing, Shape, Text};
use super::text;
use crate::escape;

/// Points are exact to a tenth of a pixel.
const SCALE: f64 = 10.0;

/// Renders a self-contained SVG document. Equal drawings give equal text.
pub fn draw(drawing: &Drawing) -> Result<String, String> {
    let mut body = String::new();
    let size = ((drawing.width * SCALE) as u32, (drawing.height * SCALE) as u32);
    {
        let sheet = Sheet {
            area: SVGBackend::with_string(&mut body, size).into_drawing_area(),
            scale: SCALE,
        };
        sheet
            .area
            .fill(&plotters::style::WHITE)
            .map_err(|error| error.to_string())?;
        for shape in &drawing.shapes {
            paint(&sheet, shape).map_err(|error| error.to_string())?;
        }
        sheet.area.present().map_err(|error| error.to_string())?;
    }
    Ok(head(&body, drawing))
}

fn paint<DB: DrawingBackend>(sheet: &Sheet<DB>, shape: &Shape) -> Painted<DB> {
    match shape {
        Shape::Line { points, colour, width } => {
            let stroke = rgba(*colour).stroke_width(sheet.length(*width) as u32);
            sheet.area.draw(&PathElement::new(sheet.pixels(points), stroke))
        }
        Shape::Area { points, colour } => sheet.area(points, *colour),
        Shape::Disc { at, radius, colour } => sheet.disc(*at, *radius, *colour),
        Shape::Text(text) => paint_text(sheet, text),
    }
}

fn paint_text<DB: DrawingBackend>(sheet: &Sheet<DB>, text: &Text) -> Painted<DB> {
    let horizontal = match text.anchor {
        Anchor::Start => HPos::Left,
        Anchor::Middle => HPos::Center,
        Anchor::End => HPos::Right,
    };
    // plotters divides sizes by 1.24 as it writes them, and lets baselines hang 0.76 em below the given point.
    let em = text.size * SCALE;
    let style = if text.bold { FontStyle::Bold } else { FontStyle::Normal };
    let font = (text::FAMILIES, em * 1.24).into_font().style(style);
    let colour = rgba(text.colour);
    let style = TextStyle::from(font)
        .color(&colour)
        .pos(Pos::new(horizontal, VPos::Top));
    let (x, baseline) = sheet.pixel(text.at);
    let top = baseline - (em * 0.76).round() as i32;
    sheet
        .area
        .draw(&plotters::element::Text::new(text.text.as_str(), (x, top), style))
}

/// Adds the display size, an accessible title, round line joins and the embedded fonts to plotters' output.
fn head(body: &str, drawing: &Drawing) -> String {
    let Drawing { width, height, .. } = drawing;
    let (opening, rest) = body.split_once(">\n").expect("plotters begins with the svg element");
    let large = format!("width=\"{}\" height=\"{}\"", width * SCALE, height * SCALE);
    let sized = format!("width=\"{width}\" height=\"{height}\" role=\"img\" stroke-linejoin=\"round\"");
    assert!(opening.contains(&large), "plotters begins with the size: {opening}");
    let opening = opening.replacen(&large, &sized, 1);
    let title = escape::xml(&drawing.title);
    let faces = text::EMBEDDED.map(|(weight, bytes)| {
        let bytes = Base64Display::new(bytes, &STANDARD);
        format!("@font-face{{font-family:Inter;font-weight:{weight};src:url(data:font/woff2;base64,{bytes})}}")
    });
    format!(
        "{opening}>\n<title>{title}</title>\n<style>{}</style>\n{rest}",
        faces.concat()
    )
}
