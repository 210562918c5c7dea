//! Checks that relative links in Markdown files lead to existing files and headings.

use std::path::{Path, PathBuf};

use super::{read, repository};

#[test]
fn relative_links_resolve() {
    assert_links_resolve(repository());
}

/// Checks every page under `folder`, which must have a README.
pub(crate) fn assert_links_resolve(folder: &Path) {
    let pages = pages(folder);
    assert!(pages.contains(&folder.join("README.md")));
    let mut broken = Vec::new();
    for page in pages {
        for link in relative_links(&read(&page)) {
            if !resolves(&page, link) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken links: {broken:#?}");
}

#[test]
fn missing_files_and_headings_are_found() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("a.md");
    let text = "# The `a.b` key\n[`x`](a.md#the-ab-key) [x](b.md) [x](https://example.org)\n\
        ```\n# Code\n[x](c.md)\n```\n`[x](d.md)` [x](#code)\n[x]: e.md\n";
    std::fs::write(&page, text).unwrap();
    let mut links = relative_links(text);
    links.retain(|link| !resolves(&page, link));
    assert_eq!(links, ["b.md", "#code", "e.md"]);
}

fn pages(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in folder.read_dir().expect("the repository is readable") {
        let path = entry.expect("the repository is readable").path();
        let skipped = path.ends_with(".git")
            || path.ends_with("target")
            || path.ends_with("node_modules")
            || path.join("CACHEDIR.TAG").exists();
        if path.is_dir() && !skipped {
            found.extend(pages(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        }
    }
    found
}

/// The lines outside fenced code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut fenced = false;
    text.lines().filter(move |line| {
        fenced ^= line.trim_start().starts_with("```");
        !fenced
    })
}

fn relative_links(text: &str) -> Vec<&str> {
    let outside_code = prose(text).flat_map(|line| line.split('`').step_by(2));
    let inline = outside_code.flat_map(|span| span.split("](").skip(1));
    let defined = prose(text).filter_map(|line| Some(line.strip_prefix('[')?.split_once("]: ")?.1));
    inline
        .chain(defined)
        .filter_map(|rest| rest.split([')', ' ']).next())
        .filter(|link| !link.contains(':'))
        .collect()
}

fn resolves(page: &Path, link: &str) -> bool {
    let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
    let target = match file {
        "" => page.to_owned(),
        _ => page.with_file_name(file),
    };
    if fragment.is_empty() {
        return target.exists();
    }
    target.is_file()
        && prose(&read(&target))
            .filter_map(anchor)
            .any(|id| id == fragment)
}

/// The anchor that GitHub gives to a heading.
fn anchor(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim();
    let mut anchor = title.to_lowercase().replace(' ', "-");
    anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
    Some(anchor)
}
