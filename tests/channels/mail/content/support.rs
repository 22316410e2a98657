//! A renderer, and every sample content rendered with it.

use std::sync::OnceLock;

use postrider::channels::mail::content::{Content, Letterhead, Rendered, Renderer};

pub const HOME: &str = "https://id.example.com/";

/// The tests share one, because making it is slow.
pub fn renderer() -> &'static Renderer {
    static RENDERER: OnceLock<Renderer> = OnceLock::new();
    RENDERER.get_or_init(new_renderer)
}

pub fn new_renderer() -> Renderer {
    Renderer::new(&Letterhead { service: "Example ID".into(), home: HOME.into() }).unwrap()
}

/// Every sample with its rendered form.
pub fn rendered() -> Vec<(Content, Rendered)> {
    let renderer = renderer();
    Content::samples().into_iter().map(|content| (content.clone(), renderer.render(&content).unwrap())).collect()
}

/// Every http and https URL of a text, in order, without a full stop at its end.
pub fn urls(text: &str) -> Vec<&str> {
    let starts = text.match_indices("http").map(|(at, _)| &text[at..]);
    let starts = starts.filter(|rest| rest.starts_with("https://") || rest.starts_with("http://"));
    starts.filter_map(|rest| rest.split_whitespace().next()).map(|url| url.trim_end_matches('.')).collect()
}
