//! Draws the graph as a picture. The `layout` library arranges and writes it.

use host_access::text::truncate;
use layout::backends::svg::SVGWriter;
use layout::core::base::Orientation;
use layout::core::color::Color;
use layout::core::geometry::{Point, Position};
use layout::core::style::{LineStyleKind, StyleAttr};
use layout::std_shapes::shapes::{Arrow as Line, Element, LineEndKind, ShapeKind};
use layout::topo::layout::VisualGraph;

use super::{Arrow, ArrowKind, Graph};

/// Maximum number of resources and of lines between columns, together. A larger picture is
/// unreadable and takes long to draw.
const MAX_LAYOUT_NODES: usize = 1_500;

/// Maximum length of a name in a box, in characters.
const MAX_NAME_CHARS: usize = 48;

/// Draws the graph, or returns `None` if it is too large.
pub(super) fn render(graph: &Graph) -> Option<String> {
    if count_layout_nodes(graph) > MAX_LAYOUT_NODES {
        return None;
    }
    let mut picture = VisualGraph::new(Orientation::LeftToRight);
    // Skips the search for cycles, which follows every path. A catalog has no cycles.
    picture.dag.set_validate(false);
    let boxes: Vec<_> =
        graph.resources.iter().map(|id| picture.add_node(element(&id.to_string()))).collect();
    for arrow in &graph.arrows {
        picture.add_edge(line(arrow), boxes[arrow.from], boxes[arrow.to]);
    }
    let mut writer = SVGWriter::new();
    if !boxes.is_empty() {
        picture.do_it(false, false, false, &mut writer);
    }
    // Labels lie on their line. A white outline keeps them readable.
    let font = "font-size: 12px; font-family: sans-serif; paint-order: stroke; stroke: white; stroke-width: 4px";
    Some(writer.finalize().replace("font-size: 15px; font-family: Times, serif", font))
}

fn count_layout_nodes(graph: &Graph) -> usize {
    let mut columns = vec![0_usize; graph.resources.len()];
    // Arrows are sorted by their source, so its column is already final.
    for arrow in &graph.arrows {
        columns[arrow.to] = columns[arrow.to].max(columns[arrow.from] + 1);
    }
    let lines = graph.arrows.iter().map(|arrow| 2 * (columns[arrow.to] - columns[arrow.from]));
    lines.sum::<usize>() + graph.resources.len()
}

fn element(name: &str) -> Element {
    let name = truncate(name, MAX_NAME_CHARS);
    let characters = u32::try_from(name.chars().count()).unwrap_or(u32::MAX);
    let size = Point::new(18.0 + 7.5 * f64::from(characters), 26.0);
    let look = StyleAttr {
        fill_color: Some(Color::new(0xf6f8_faff)),
        rounded: 5,
        ..style_attributes(0x5760_6aff)
    };
    let mut element = Element::create_with_properties(
        ShapeKind::new_box(&name),
        look,
        Orientation::LeftToRight,
        size,
        String::new(),
    );
    element.pos = Position::new(Point::zero(), size, Point::zero(), Point::new(28.0, 14.0));
    element
}

fn line(arrow: &Arrow) -> Line {
    let (colour, style) = match arrow.kind {
        ArrowKind::Declared => (0x5760_6aff, LineStyleKind::Normal),
        ArrowKind::Refresh => (0xb453_09ff, LineStyleKind::Normal),
        ArrowKind::Derived => (0x8250_dfff, LineStyleKind::Dashed),
    };
    Line::new(
        LineEndKind::None,
        LineEndKind::Arrow,
        style,
        &arrow.words,
        &style_attributes(colour),
        &None,
        &None,
    )
}

fn style_attributes(colour: u32) -> StyleAttr {
    StyleAttr { line_color: Color::new(colour), line_width: 1, ..StyleAttr::simple() }
}
