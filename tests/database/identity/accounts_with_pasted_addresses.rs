//! A pasted address loses its invisible characters, and `put_account` takes every address that release 0.2.0 stored.

use postrider::channels::mail::EmailAddress;
use postrider::identity::owner_of_mail;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions};

#[tokio::test]
async fn an_account_keeps_an_address_that_no_mail_can_reach() {
    let database = support::database().await;
    let put = async |address: &str| {
        let put = sqlx::query_scalar::<_, bool>("select postrider.put_account('7', 'ida', $1)");
        put.bind(address).fetch_one(database.pool()).await
    };
    let long_label = format!("ida@{}.example", "a".repeat(64));
    for address in
        ["ida@rcpt.example\u{a0}", "ida@rcpt.example\u{e000}", "\u{3000}ida@rcpt.example", "ida@[1.2]", &long_label]
    {
        assert!(put(address).await.unwrap());
        assert!(!put(&format!("Ida <{address}>\n")).await.unwrap(), "it has not changed");
        let stored =
            "select address, postrider.mail_address(address) from postrider_identity.email_addresses where is_primary";
        let stored: (String, Option<String>) = sqlx::query_as(stored).fetch_one(database.pool()).await.unwrap();
        assert_eq!(stored, (address.to_owned(), None));
    }
    for text in ["ida", "ida@rcpt,example", "ida@rcpt.example>", "i\nda@rcpt.example"] {
        assert!(put(text).await.unwrap_err().to_string().contains("is not an e-mail address"), "{text}");
    }
}

#[tokio::test]
async fn an_address_loses_its_invisible_characters_in_sql_as_in_rust() {
    let database = support::database().await;
    let marks = "\u{ad}\u{61c}\u{200b}\u{200e}\u{200f}\u{202a}\u{202b}\u{202c}\u{202d}\u{202e}\u{2060}\u{2066}\u{2067}\
                 \u{2068}\u{2069}\u{feff}";
    let places = ["#ida@rcpt.example#", "# i#da#@#rcpt.example #", "#Ida <#ida@rcpt.example#>#"];
    let pasted = marks.chars().flat_map(|mark| places.map(|text| text.replace('#', &mark.to_string())));
    let kept =
        ["a\u{200c}b\u{200d}@rcpt.example", "í@rcpt.example", r#""\302\255é"@rcpt.example"#, "\u{200b}@rcpt.example"];
    let cases = pasted.map(|text| (text, "ida@rcpt.example")).chain(kept.map(|text| (text.to_owned(), text)));
    for (text, expected) in cases {
        let in_sql = sqlx::query_scalar("select postrider.mail_address($1)").bind(&text);
        let in_sql: Option<String> = in_sql.fetch_one(database.pool()).await.unwrap();
        let (_, in_rust) = EmailAddress::parse_with_name(&text).unwrap();
        assert_eq!((in_sql.as_deref(), in_rust.to_string().as_str()), (Some(expected), expected), "{text:?}");
    }

    let (name, _) = EmailAddress::parse_with_name("\u{200f}עדה <\u{202a}ida@rcpt.example\u{202c}>").unwrap();
    assert_eq!(name.as_deref(), Some("\u{200f}עדה"), "a name keeps its marks of direction");
}

#[tokio::test]
async fn erase_finds_a_pasted_address_with_and_without_its_invisible_characters() {
    let database = support::database().await;
    let record = "select postrider.put_account('7', 'ida', '\u{202a}ida@rcpt.example\u{202c}');
         select postrider.send_mail('{ida@rcpt.example}', 'Of an earlier release', 'Hello', bulk => true);
         update postrider.deliveries set payload = jsonb_set(payload, '{message,address}', '\"\u{200b}ida@rcpt.example\"');
         select postrider.send_mail('{i\u{ad}da@rcpt.example, bob@rcpt.example}', sealed => decode('01' || repeat('00', 49), 'hex'),
                                    bulk => true)";
    database.execute(record).await;
    let erase =
        |account| format!("select e::text from postrider.erase({account}, address => '\u{200b}ida@rcpt.example') e");
    assert_eq!(database.scalar::<String>(&erase("'8'")).await, "(0,0)", "another account has verified the address");
    assert_eq!(database.scalar::<String>(&erase("null")).await, "(2,1)", "the seal of Bob's copy names her");
    assert_eq!(database.scalar::<i64>("select count(*) from postrider_identity.accounts").await, 0);
}

#[tokio::test]
async fn pasted_and_international_addresses_work_in_other_encodings() {
    let database = support::empty_database().await;
    let options: PgConnectOptions = database.superuser_url().parse().unwrap();
    let server = &mut options.connect().await.unwrap();
    for (encoding, pasted) in [("win1252", "í\u{ad}da@mühle.example"), ("sql_ascii", "\u{200b}í\u{ad}da@mühle.example")]
    {
        let name = format!("{}_{encoding}", database.name());
        let create = format!("create database {name} template template0 encoding '{encoding}' locale 'C'");
        sqlx::raw_sql(AssertSqlSafe(create)).execute(&mut *server).await.unwrap();
        let mut connection = options.clone().database(&name).connect().await.unwrap();
        postrider::migrate(&mut connection).await.unwrap();

        let send = sqlx::query("select postrider.send_mail(array[$1], 'Hello', 'Hello')").bind(pasted);
        send.execute(&mut connection).await.unwrap();
        assert!(owner_of_mail(&mut connection, "ída@xn--mhle-0ra.example").await.unwrap().is_some(), "{encoding}");

        drop(connection);
        sqlx::raw_sql(AssertSqlSafe(format!("drop database {name} with (force)"))).execute(&mut *server).await.unwrap();
    }
}
