//! Runs the manual's health routes in actix and Rocket, and its move from lettre.

use postrider::Postrider;

use crate::Any;
use crate::host::Host;

/// A path, its status, and a part of its content type and of its body.
const ANSWERS: [(&str, u16, &str, &str); 4] = [
    ("/health/live", 200, "text/plain", "alive"),
    ("/health/ready?verbose", 200, "text/plain", "[+] channel email running"),
    ("/health/actors", 200, "application/json", "email/claimer"),
    ("/health/well", 404, "text/plain", "use live, ready or actors"),
];

pub async fn serve_health(post: &Postrider) -> Any<()> {
    for (path, status, content_type, body) in ANSWERS {
        for answer in [in_actix::get(post, path).await?, in_rocket::get(post, path).await?] {
            if answer.0 != status || !answer.1.contains(content_type) || !answer.2.contains(body) {
                return Err(format!("{path} answers {answer:?}").into());
            }
        }
    }
    Ok(())
}

mod in_actix {
    use actix_web::http::StatusCode;
    use actix_web::{App, HttpRequest, HttpResponse, test, web};

    use super::{Any, Postrider};

    include!(concat!(env!("OUT_DIR"), "/actix_web.rs"));

    pub async fn get(post: &Postrider, path: &str) -> Any<(u16, String, String)> {
        let app = test::init_service(App::new().app_data(web::Data::new(post.clone())).service(health)).await;
        let answer = test::call_service(&app, test::TestRequest::get().uri(path).to_request()).await;
        let (status, content_type) = (answer.status().as_u16(), format!("{:?}", answer.headers().get("content-type")));
        Ok((status, content_type, String::from_utf8(test::read_body(answer).await.into())?))
    }
}

mod in_rocket {
    use rocket::http::uri::Origin;
    use rocket::http::{ContentType, Status};
    use rocket::local::asynchronous::Client;
    use rocket::{Config, State, routes};

    use super::{Any, Postrider};

    include!(concat!(env!("OUT_DIR"), "/rocket.rs"));

    pub async fn get(post: &Postrider, path: &str) -> Any<(u16, String, String)> {
        let quiet = Config { log_level: rocket::config::LogLevel::Off, ..Config::default() };
        let client = Client::untracked(rocket::custom(quiet).manage(post.clone()).mount("/", routes![health])).await?;
        let answer = client.get(path).dispatch().await;
        let (status, content_type) = (answer.status().code, answer.content_type().ok_or("no type")?.to_string());
        Ok((status, content_type, answer.into_string().await.ok_or("no body")?))
    }
}

pub async fn send_with_lettre(Host { post, pool, receivers, .. }: &Host) -> Any<()> {
    let (text, html) = ("Your code is 271828.".to_owned(), "<p>Your code is <b>271828</b>.</p>".to_owned());
    include!(concat!(env!("OUT_DIR"), "/lettre.rs"));
    postrider::host::testing::all_mail_sent(&post.subsystem()).await?;
    let mails = receivers.all_under("Subject: Confirm your address");
    let is_whole = |(head, body): &(String, String)| !head.contains("archive@") && body.contains("<b>271828</b>");
    if mails.len() == 2 && mails.iter().all(is_whole) { Ok(()) } else { Err(format!("from lettre: {mails:?}").into()) }
}
