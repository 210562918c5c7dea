//! The architecture pages name every folder of their crate, and only files and functions that exist.

use std::fs;
use std::path::Path;

fn has_file(folder: &Path, name: &str) -> bool {
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    folder.join(name).is_file() || entries.any(|entry| has_file(&entry.path(), name))
}

#[test]
fn the_architecture_pages_match_the_folders() {
    let mut faults = Vec::new();
    for (name, page, folders) in [
        ("core", "docs/architecture.md", &["", "voting"][..]),
        ("transport", "docs/architecture.md", &[""]),
        ("cli", "ARCHITECTURE.md", &["", "agent"]),
    ] {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name);
        let page = fs::read_to_string(root.join(page)).unwrap();
        let src = root.join("src");
        let files = page.split('`').filter(|span| span.ends_with(".rs"));
        faults.extend(
            files
                .filter(|file| !has_file(&src, file))
                .map(|file| format!("{name} has no {file}")),
        );
        for entry in folders
            .iter()
            .flat_map(|folder| fs::read_dir(src.join(folder)).unwrap().flatten())
        {
            let module = format!("`{}`", entry.file_name().to_string_lossy());
            if entry.path().is_dir() && !page.contains(&module) {
                faults.push(format!("the page of {name} omits {module}"));
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn the_maps_of_the_engine_name_functions_that_exist() {
    let core = Path::new(env!("CARGO_MANIFEST_DIR")).join("../core");
    let page = fs::read_to_string(core.join("docs/architecture.md")).unwrap();
    let spans: Vec<_> = page.split('`').collect();
    let is_place = |spans: &&[&str]| spans[1] == " in " && spans[2].contains(".rs");
    let places: Vec<_> = spans.windows(3).filter(is_place).collect();
    assert!(!places.is_empty());
    for place in places {
        let source = fs::read_to_string(core.join("src").join(place[2])).expect(place[2]);
        assert!(source.contains(&format!("fn {}(", place[0])), "{place:?}");
    }
}
