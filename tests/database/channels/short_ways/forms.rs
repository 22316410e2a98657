//! The common calls, and values on both sides of each bound of their short ways. Every value is an SQL expression.

/// A call that takes a short way.
pub struct Form {
    pub function: &'static str,
    pub arguments: &'static [&'static [Argument]],
}

pub struct Argument {
    pub name: &'static str,
    /// The first is the usual value. With any one of the others, the call still takes the short way.
    pub within: &'static [&'static str],
    /// With any one of these, the call takes the full way, or is refused.
    pub beyond: &'static [&'static str],
}

const fn argument(name: &'static str, within: &'static [&'static str], beyond: &'static [&'static str]) -> Argument {
    Argument { name, within, beyond }
}

pub const FORMS: [Form; 6] = [
    Form { function: "send_mail", arguments: &[TEXTS, NO_KEY, ANY_MAIL, TRACE] },
    Form { function: "send_mail", arguments: &[SEAL, NO_KEY, ANY_MAIL, TRACE] },
    Form { function: "send_mail", arguments: &[SEAL, REPLACING, ANY_MAIL, TRACE] },
    Form { function: "send_webhook", arguments: &[WEBHOOK, TRACE] },
    Form { function: "log_out_client", arguments: &[CLIENT, PERSON_OF_CLIENT, TRACE] },
    Form { function: "log_out", arguments: &[PERSON, TRACE] },
];

const TRACE: &[Argument] = &[argument(
    "traceparent",
    &["null", "'00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-ff'", "'malformed'", "''"],
    &[],
)];

const TEXTS: &[Argument] = &[
    argument(
        "subject",
        &["'Your code'", "''", "'Größe \"7\"'", "repeat('ü', 499)"],
        &["null", "repeat('s', 999)", "E'two\\nlines'", "U&'a\\2029'", "chr(127)"],
    ),
    argument(
        "text",
        &["'It is 7.'", "repeat(chr(2), 20000)"],
        &["null", "''", "repeat(chr(2), 20001)", "repeat(chr(2), 44000)"],
    ),
    argument(
        "html",
        &["null", "'<b>7</b>'", "repeat(chr(2), 20000)"],
        &["''", "repeat('h', 20001)", "repeat('h', 260001)"],
    ),
    argument("sealed", &["null"], &["seal(100)"]),
    argument("headers", &["null"], &["'{}'", "'null'", r#"'{"X-Shop": "7"}'"#, r#"'{"From": "a@shop.example"}'"#]),
    argument("sender", SENDERS, OTHER_SENDERS),
];

const SEAL: &[Argument] = &[
    argument("subject", &["null"], &["'Your code'", "''"]),
    argument("text", &["null"], &["'It is 7.'", "''"]),
    argument("html", &["null"], &["'<b>7</b>'", "''"]),
    argument(
        "sealed",
        &["seal(100)", "seal(38)", "seal(2086)", "seal(2087)", "seal(184358)"],
        &["null", "''", "seal(37)", "seal(184359)", "set_byte(seal(100), 0, 2)"],
    ),
    argument("headers", &["null"], &["'{}'", "'null'", r#"'["From"]'"#, r#"'{"From": "a@shop.example"}'"#]),
    argument("sender", &["'post@shop.example'", "null", "'Müller & Co. <post@shop.example>'"], OTHER_SENDERS),
];

const SENDERS: &[&str] = &[
    "null",
    "'post@shop.example'",
    "'Post@SHOP.example'",
    "'post@elsewhere.example'",
    "'Shop <post@elsewhere.example>'",
    "'<post@shop.example>'",
    r#"'"Shop, \"Inc." <post@shop.example>'"#,
    "U&'Zo\\00EB\\200B <post@shop.example>'",
    "repeat('n', 979) || '<post@shop.example>'",
];

const OTHER_SENDERS: &[&str] = &[
    "''",
    "'post'",
    "'post@shop.example>'",
    "'Shop <post@shop.example>>'",
    "'Shop <post@shop.example'",
    "'a@b <post@shop.example>'",
    "E'Zo\\u00eb\\n<post@shop.example>'",
    "U&'Zoe\\2028 <post@shop.example>'",
    "repeat('n', 980) || '<post@shop.example>'",
    "repeat('p', 65) || '@shop.example'",
];

const NO_KEY: &[Argument] =
    &[argument("dedup_key", &["null"], &["'code'", "''"]), argument("replace", &["false", "null"], &["true"])];

const REPLACING: &[Argument] = &[
    // A mail with the key `code` is waiting.
    argument("dedup_key", &["'code'", "'reset'", "repeat('k', 400)"], &["''", "null", "repeat('k', 401)"]),
    argument("replace", &["true"], &["false", "null"]),
];

const ANY_MAIL: &[Argument] = &[
    argument(
        "recipients",
        &[
            "array['ada@rcpt.example']",
            "array['Ada.Iris+7@Rcpt-1.example']",
            "array['_..a.@7']",
            "array[repeat('a', 51) || '@rcpt.example']",
        ],
        &[
            "null",
            "'{}'",
            "'{NULL}'",
            "'{{ada@rcpt.example}}'",
            "'[2:2]={ada@rcpt.example}'",
            "'[0:1]={bob@rcpt.example,ada@rcpt.example}'",
            "array['ada@rcpt.example', 'bob@rcpt.example']",
            "array[repeat('a', 52) || '@rcpt.example']",
            "array[repeat('a', 65) || '@rcpt.example']",
            "array['Ada <ada@rcpt.example>']",
            "array['ada@rcpt.example ']",
            "array[E'ada@rcpt.example\\nbob']",
            "array['.ada@rcpt.example']",
            "array['ada@rcpt..example']",
            "array['ada@rcpt.example-']",
            "array['zoë@rcpt.example']",
            "array['ADA@rcpt.example' collate \"POSIX\"]",
        ],
    ),
    argument(
        "max_age",
        &["null", "'30 min'", "'7 months'", "'1 microsecond'", "'876000 hours'"],
        &["'0'", "'-1 min'", "'876000 hours 1 s'"],
    ),
    argument(
        "account",
        &["null", "'Ada'", "'0000000A-0000-0000-0000-000000000000'", "repeat('a', 500)"],
        &["''", "repeat('a', 501)"],
    ),
    argument("delay", &["'0'", "null", "'1 day -24 hours'"], &["'1 microsecond'", "'-1 s'", "'2 days'"]),
    argument("reference", &["null", "'Invoice 7'", "repeat('r', 200)"], &["''", "repeat('r', 201)", "E'a\\tb'"]),
    argument("bulk", &["false", "null"], &["true"]),
    argument("reply_to", &["null"], &["'help@shop.example'", "'help'", "''"]),
    argument("template", &["null"], &["'address_added'"]),
    argument("fields", &["null"], &["'{}'", r#"'{"a": 1}'"#]),
    argument("language", &["null"], &["'de'", "''"]),
    argument("mime", &["null"], &["convert_to(E'To: ada\\n\\nHello', 'UTF8')"]),
    argument("attachments", &["null"], &["'[]'", r#"'[{"filename": "a", "content": "YQ=="}]'"#]),
];

const WEBHOOK: &[Argument] = &[
    argument(
        "owner",
        &["'one'", "'one of three'", "'one' collate \"POSIX\""],
        &["'two'", "'ordered'", "'many'", "'nobody'", "null"],
    ),
    argument("type", &["'invoice.paid'", "'invoice'"], &["'invoice..paid'", "'*'", "null"]),
    argument(
        "data",
        &[r#"'{"invoice": 7}'"#, "'null'", "to_jsonb(repeat('d', 262000))"],
        &["null", "to_jsonb(repeat('d', 262144))", "'[1e131071, 1e131071, 1e131071]'"],
    ),
    argument("delay", &["'0'", "'1 day -24 hours'"], &["'1 microsecond'", "'-1 s'", "'2 days'", "null"]),
    argument("reference", &["null", "'Invoice 7'", "''"], &["repeat('r', 201)"]),
];

const CLIENT: &[Argument] = &[
    argument(
        "client",
        &["'shop'", "'Shop' collate \"POSIX\"", "repeat('c', 500)"],
        &["null", "''", "repeat('c', 501)"],
    ),
    argument(
        "uri",
        &[
            "'https://shop.example/out?a=b&c=%20'",
            "'https://shop.example'",
            "'https://shop.example:1/'",
            "'https://shop.example:9999/@:0/'",
            "'https://shop.example/' || repeat('u', 479)",
        ],
        &[
            "null",
            "'https://'",
            "'https://shop.example:0/'",
            "'https://shop.example:10000/'",
            "'https://shop.example:65536/'",
            "'https://ada@shop.example/'",
            "'https://shop.example/#out'",
            "'https://shop.example/log out'",
            "E'https://shop.example/\\\\'",
            "E'https://shop.example/\\n'",
            "'http://shop.example/'",
            "'http://localhost/'",
            "'HTTPS://shop.example/'",
            "'https://shop.example/' || repeat('u', 480)",
            "'https://shop.example/' || repeat('u', 8192)",
        ],
    ),
    argument("algorithm", &["null", "'ES256'", "'RS256'", "'EdDSA'"], &["''", "'eddsa'", "'none'"]),
];

const PERSON_OF_CLIENT: &[Argument] = &[
    argument("subject", &["'ada'", "null", "'Zoë \"7\"'", "repeat('s', 500)"], &["''", "repeat('s', 501)"]),
    argument("session", &["'s1'", "null", "repeat('s', 500)"], &["''", "repeat('s', 501)", "repeat('s', 262144)"]),
];

const PERSON: &[Argument] = &[
    argument("subject", &["'ada'", "null", "''", "repeat('s', 500)"], &["repeat('s', 501)"]),
    argument("session", &["'s1'", "null", "''", "repeat('s', 500)"], &["repeat('s', 501)", "repeat('s', 262144)"]),
];
