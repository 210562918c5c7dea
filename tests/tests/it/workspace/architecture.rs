//! The architecture pages name every folder of their crate, and only files that exist.

use std::fs;
use std::path::Path;

fn has_file(folder: &Path, name: &str) -> bool {
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    folder.join(name).is_file() || entries.any(|entry| has_file(&entry.path(), name))
}

#[test]
fn the_architecture_pages_match_the_folders() {
    let mut faults = Vec::new();
    for (name, folders) in [
        ("core", &["", "voting"][..]),
        ("transport", &[""]),
        ("cli", &["", "agent"]),
    ] {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name);
        let page = fs::read_to_string(root.join("docs/architecture.md")).unwrap();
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
