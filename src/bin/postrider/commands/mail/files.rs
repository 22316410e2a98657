//! Writes previews to files.

use std::fs;
use std::path::Path;

use super::Preview;
use crate::failure::Failure;
use crate::or_fail::OrFail;

/// Writes each preview as an HTML page and as a text with its subject. Returns the paths, one a line.
pub(super) fn write(folder: &Path, previews: &[Preview]) -> Result<String, Failure> {
    let cannot_write = |path: &Path| format!("cannot write {}", path.display());
    fs::create_dir_all(folder).or_fail(cannot_write(folder))?;
    let mut paths = String::new();
    for Preview { name, rendered, .. } in previews {
        let text = format!("Subject: {}\n\n{}", rendered.subject, rendered.text);
        for (ending, content) in
            [("html", &rendered.html), ("txt", &text)].into_iter().filter(|(_, content)| !content.is_empty())
        {
            let path = folder.join(format!("{name}.{ending}"));
            fs::write(&path, content).or_fail(cannot_write(&path))?;
            paths.push_str(&format!("{}\n", path.display()));
        }
    }
    Ok(paths)
}
