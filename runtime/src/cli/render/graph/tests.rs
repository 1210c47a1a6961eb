use insta::assert_snapshot;
use proptest::prelude::*;

use super::samples::{catalog, small};
use super::*;

fn drawn(catalog: &Catalog, format: GraphFormat) -> String {
    Graph::of(catalog, None).unwrap().render(format).unwrap()
}

/// Returns the content of all `text` elements. Panics if the document is not SVG.
fn texts(svg: &str) -> Vec<String> {
    let document = roxmltree::Document::parse(svg).unwrap_or_else(|error| panic!("{error}: {svg}"));
    assert!(document.root_element().has_tag_name(("http://www.w3.org/2000/svg", "svg")));
    let texts = document
        .descendants()
        .filter(|node| node.has_tag_name(("http://www.w3.org/2000/svg", "text")));
    texts
        .map(|text| {
            text.descendants()
                .filter_map(|node| node.is_text().then(|| node.text()).flatten())
                .collect()
        })
        .collect()
}

#[test]
fn graph_renders_as_dot() {
    assert_snapshot!(drawn(&small(), GraphFormat::Dot), @r##"
    digraph "site" {
      rankdir=LR;
      node [shape=box, style="rounded,filled", fillcolor="#f6f8fa", fontname="sans-serif"];
      edge [fontname="sans-serif", fontsize=10];
      "file.directory";
      "file.one";
      "file.two";
      "exec.reload";
      "file.motd";
      "file.directory" -> "file.one" [label="a directory is applied before its contents, reference"];
      "file.directory" -> "file.two" [label="a directory is applied before its contents", style=dashed, color="#57606a", fontcolor="#57606a"];
      "file.one" -> "file.two" [label="before"];
      "file.two" -> "exec.reload" [label="notify, require", color="#b45309", fontcolor="#b45309"];
    }
    "##);
}

#[test]
fn graph_renders_as_mermaid() {
    assert_snapshot!(drawn(&small(), GraphFormat::Mermaid), @r#"
    flowchart LR
      r0["file.directory"]
      r1["file.one"]
      r2["file.two"]
      r3["exec.reload"]
      r4["file.motd"]
      r0 -- "a directory is applied before its contents, reference" --> r1
      r0 -. "a directory is applied before its contents" .-> r2
      r1 -- "before" --> r2
      r2 == "notify, require" ==> r3
    "#);
}

#[test]
fn graph_renders_as_svg() {
    let mut texts = texts(&drawn(&small(), GraphFormat::Svg));
    texts.retain(|text| !text.is_empty());
    texts.sort();
    let names = ["exec.reload", "file.directory", "file.motd", "file.one", "file.two"];
    assert_eq!(
        texts,
        [&["before", "derived", "derived, reference"][..], &names, &["notify, require"]].concat()
    );
}

#[test]
fn empty_graph_is_rendered() {
    assert_snapshot!(drawn(&catalog(&[], &[]), GraphFormat::Dot), @r##"
    digraph "site" {
      rankdir=LR;
      node [shape=box, style="rounded,filled", fillcolor="#f6f8fa", fontname="sans-serif"];
      edge [fontname="sans-serif", fontsize=10];
    }
    "##);
    assert_eq!(texts(&drawn(&catalog(&[], &[]), GraphFormat::Svg)), [""; 0]);
    assert!(
        texts(&drawn(&catalog(&["file.a"], &[]), GraphFormat::Svg)).contains(&"file.a".to_owned())
    );
}

#[test]
fn around_keeps_connected_resources() {
    let around = |id: &str| {
        let graph = Graph::of(&small(), Some(&id.parse().unwrap()))?;
        Some((
            graph.resources.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
            graph.arrows.len(),
        ))
    };
    assert_eq!(
        around("file.one"),
        Some(("file.directory file.one file.two exec.reload".to_owned(), 4))
    );
    assert_eq!(around("exec.reload").unwrap().0, "file.directory file.one file.two exec.reload");
    assert_eq!(around("file.motd"), Some(("file.motd".to_owned(), 0)));
    assert_eq!(around("file.none"), None);
}

/// Returns the names of `count` files.
fn file_ids(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("file.f{number}")).collect()
}

#[test]
fn svg_rejects_large_graphs() {
    let (many, few) = (file_ids(1_501), file_ids(60));
    let graph =
        Graph::of(&catalog(&many.iter().map(String::as_str).collect::<Vec<_>>(), &[]), None)
            .unwrap();
    assert_eq!((graph.render(GraphFormat::Svg), graph.counts()), (None, (1_501, 0)));
    assert_eq!(graph.render(GraphFormat::Dot).unwrap().lines().count(), 1_506);
    // Arrows between all pairs: few boxes, but too many lines.
    let few: Vec<&str> = few.iter().map(String::as_str).collect();
    let pairs = (0..60).flat_map(|to| (0..to).map(move |from| (from, to)));
    let edges: Vec<_> = pairs.map(|(from, to)| (few[from], few[to], EdgeReason::Require)).collect();
    let graph = Graph::of(&catalog(&few, &edges), None).unwrap();
    assert_eq!((graph.render(GraphFormat::Svg), graph.counts()), (None, (60, 1_770)));
}

#[test]
fn svg_handles_many_paths() {
    // There are 2^60 paths from the first step to the last.
    let names: Vec<String> =
        (0..60).flat_map(|step| ["a", "b"].map(|side| format!("file.{side}{step}"))).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let steps = (1..60).flat_map(|step| {
        [(0, 0), (0, 1), (1, 0), (1, 1)].map(|(from, to)| (2 * step - 2 + from, 2 * step + to))
    });
    let edges: Vec<_> =
        steps.map(|(from, to)| (names[from], names[to], EdgeReason::Require)).collect();
    let svg = drawn(&catalog(&names, &edges), GraphFormat::Svg);
    assert!(texts(&svg).contains(&"file.b59".to_owned()));
}

/// Text with special characters of each format, and of programs that display them.
const HOSTILE: &str = "\"]; } -->|x| `\\n#quot; %%{init: {}}%% <img src=x onerror=alert(1)> &amp; </text></svg> ]]> \u{1b}[31m \u{202e}\u{ffff} end";

#[test]
fn untrusted_text_is_escaped() {
    let hostile = catalog(
        &["file.end", "file.\u{61}:-._", "exec.graph"],
        &[
            ("file.end", "file.a:-._", EdgeReason::Derived(HOSTILE.to_owned())),
            ("file.a:-._", "exec.graph", EdgeReason::Action(HOSTILE.to_owned())),
        ],
    );
    for format in [GraphFormat::Dot, GraphFormat::Mermaid, GraphFormat::Svg] {
        let text = drawn(&hostile, format);
        let bad: Vec<char> =
            text.chars().filter(|c| host_access::text::needs_escape(*c) && *c != '\n').collect();
        assert!(bad.is_empty(), "{bad:?} in {text}");
    }
    assert_snapshot!(drawn(&hostile, GraphFormat::Dot), @r##"
    digraph "site" {
      rankdir=LR;
      node [shape=box, style="rounded,filled", fillcolor="#f6f8fa", fontname="sans-serif"];
      edge [fontname="sans-serif", fontsize=10];
      "file.end";
      "file.a:-._";
      "exec.graph";
      "file.end" -> "file.a:-._" [label="\"]; } -->|x| `\\n#quot; %%{init: {}}%% <img src=x onerror=alert(1)> &amp;amp; </te…", style=dashed, color="#57606a", fontcolor="#57606a"];
      "file.a:-._" -> "exec.graph" [label="action \"]; } -->|x| `\\n#quot; %%{init: {}}%% <img src=x onerror=alert(1)> &amp;am…", style=dashed, color="#57606a", fontcolor="#57606a"];
    }
    "##);
    assert_snapshot!(drawn(&hostile, GraphFormat::Mermaid), @r##"
    flowchart LR
      r0["file.end"]
      r1["file.a:-._"]
      r2["exec.graph"]
      r0 -. "#34;#93;#59; #125; --#62;#124;x#124; #96;#92;n#35;quot#59; #37;#37;#123;init: #123;#125;#125;#37;#37; #60;img src#61;x onerror#61;alert(1)#62; #38;amp#59; #60;/te#8230;" .-> r1
      r1 -. "action #34;#93;#59; #125; --#62;#124;x#124; #96;#92;n#35;quot#59; #37;#37;#123;init: #123;#125;#125;#37;#37; #60;img src#61;x onerror#61;alert(1)#62; #38;am#8230;" .-> r2
    "##);
    let svg = drawn(&hostile, GraphFormat::Svg);
    assert!(texts(&svg).contains(&"derived".to_owned()), "{svg}");
}

fn any_catalog() -> impl Strategy<Value = Catalog> {
    let reason = prop::sample::select(vec![
        EdgeReason::Require,
        EdgeReason::Notify,
        EdgeReason::Reference,
        EdgeReason::Derived("in the words of a resource type".to_owned()),
    ]);
    let edges = prop::collection::btree_set((0_usize..40, 1_usize..12), 0..60);
    (1_usize..40, edges, prop::collection::vec(reason, 60)).prop_map(|(count, edges, reasons)| {
        let names: Vec<String> = (0..count)
            .map(|number| format!("file.{}", "n".repeat(number % 30 + 1) + &number.to_string()))
            .collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let within = edges.into_iter().filter(|(from, step)| from + step < count);
        let edges: Vec<_> = within
            .zip(reasons)
            .map(|((from, step), reason)| (names[from], names[from + step], reason))
            .collect();
        catalog(&names, &edges)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn svg_contains_all_resources(catalog in any_catalog()) {
        let graph = Graph::of(&catalog, None).unwrap();
        let Some(svg) = graph.render(GraphFormat::Svg) else { return Err(TestCaseError::reject("too much to draw")) };
        prop_assert_eq!(&svg, &drawn(&catalog, GraphFormat::Svg), "the same each time");
        let texts = texts(&svg);
        for resource in &catalog.resources {
            prop_assert!(texts.contains(&resource.id.to_string()), "{} is missing", resource.id);
        }
        let arrows = svg.matches("marker-end").count();
        prop_assert_eq!(arrows, graph.arrows.len());
        prop_assert!(!svg.contains("NaN") && !svg.contains("inf"), "every place is a number");
    }
}
