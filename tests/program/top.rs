//! `postrider top` shows the actors of a running `serve`.

use crate::fixtures::Receiving;
use crate::terminal::on_terminal;
use support::program::{command, run};
use support::temp_dir;

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn top_shows_the_tree_and_gives_the_terminal_back() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let serve = receiving.serve(&scratch, &["--database-url", &database.url()]).await;
    let once = run(&["top", "--listen", serve.address()]).await.ok();
    assert!(!once.contains('\x1b'), "{once}");
    for line in ["supervisor                  running", "├── backchannel_logout      running", "└── gauge "]
    {
        assert!(once.contains(line), "{line} in {once}");
    }
    for key in ["q", "\x03"] {
        let seen = on_terminal(&command(&["top", "--listen", serve.address()]), "└── gauge", key).await;
        assert!(seen.code == 0 && seen.restored, "{seen:?}");
        let drawn = seen.drawn;
        assert!(drawn.starts_with("\x1b[?1049h\x1b[?25l") && drawn.ends_with("\x1b[?25h\x1b[?1049l"), "{drawn:?}");
        let frame = drawn.split("\x1b[H").nth(1).unwrap();
        let lines: Vec<String> = frame.split("\r\n").map(without_escapes).collect();
        assert!(lines.len() <= 24 && lines.iter().all(|line| line.chars().count() <= 80), "{lines:#?}");
    }
    let address = serve.address().to_owned();
    serve.terminate().await;
    run(&["top", "--listen", &address]).await.failed(7, &["no `postrider serve` answers on"]);
}

fn without_escapes(line: &str) -> String {
    let mut parts = line.split('\x1b');
    let first = parts.next().unwrap_or_default().to_owned();
    let after = |part: &str| part.split_once(|c: char| c.is_ascii_alphabetic()).map(|(_, text)| text.to_owned());
    first + &parts.filter_map(after).collect::<String>()
}
