//! The table of all built-in kinds of error. To add a kind, add a row here, and return its constant from the channel.
//! Then name it in a marker of docs/errors.md, and run `make manual`.
//!
//! ```text
//! CONSTANT = "stored name" in [channels that declare it]: whose fault it is [traits],
//!     "what happened; the next step";
//! ```
//!
//! Replicas store a declared kind's text in the database, and the views prefer that copy. `advice:` is the next step
//! for a text that has none, so it also completes the texts of earlier releases. `for_mail:` replaces the text in
//! the mail channels. A text that names a flag also names its variable, because an embedded host has no flags.

use postrider_actors::{ErrorKind, Reason};

use super::{AtFault, DeclaredBy, KindRow, KindTrait, meaning_from_engine};

engine_kinds! {
    Dns = "dns": Peer [Unreached, BeforeMessage],
        "the receiver's host name could not be resolved";
    Connection = "connection": Peer [Unreached, BeforeMessage],
        "the receiver could not be reached, or closed the connection without an answer",
        for_mail: "the relay could not be reached, or closed the connection without an answer; check that the relay \
         runs, and its URL in --smtp-url (POSTRIDER_SMTP_URLS). If both are right and it is an SMTP relay, your \
         hosting platform may block SMTP: try another port, or the provider's HTTP API";
    Timeout = "timeout": Peer [Routine, Unreached, AnyMessage],
        "the receiver did not answer in time";
    Tls = "tls": Peer [Unreached, BeforeMessage],
        "no secure connection: the receiver's certificate is not valid, or the TLS handshake failed";
    Protocol = "protocol": Peer [],
        "the answer was not in the expected protocol; a proxy may have answered instead";
    RefusedDestination = "refused_destination": Peer [],
        "the receiver's URL is not HTTPS, or leads to an address that is not public; a replica allows a network of \
         your own with --private-network (POSTRIDER_PRIVATE_NETWORKS), and this machine with \
         --allow-network-for-tests-and-demos 127.0.0.0/8";
    SigningKey = "signing_key": Service [],
        "no signing key has the algorithm that the receiver needs; add one with --signing-key or \
         POSTRIDER_SIGNING_KEY";
    LinkKey = "link_key": Service [],
        "no link key of this replica made the link; give all replicas the same link keys";
    InvalidAddress = "invalid_address": Person [HardBounce],
        "the e-mail address is not valid; correct it";
    InvalidMessage = "invalid_message": Service [],
        "the message has a header or line that no mail system accepts; correct its text";
    Smtputf8 = "smtputf8": Person [],
        "the e-mail address is not ASCII, and the relay does not support SMTPUTF8";
    InvalidFilter = "invalid_filter": Peer [Refusal],
        "the receiver cannot search by the attribute that identifies the resource";
    TooMany = "too_many": Peer [Refusal],
        "the search matched more resources than the receiver returns";
    Uniqueness = "uniqueness": Peer [Refusal, OneAccount],
        "another resource at the receiver already has this name";
    Mutability = "mutability": Peer [Refusal, OneAccount],
        "the receiver does not allow a change of this attribute";
    InvalidSyntax = "invalid_syntax": Peer [Refusal],
        "the receiver did not understand the request";
    InvalidPath = "invalid_path": Peer [Refusal],
        "the receiver does not have the attribute to change";
    NoTarget = "no_target": Peer [Refusal],
        "the receiver does not have the value to change";
    InvalidValue = "invalid_value": Peer [Refusal, OneAccount],
        "the receiver requires a value that is missing, or does not accept one";
    InvalidVersion = "invalid_version": Peer [Refusal],
        "the receiver uses another version of SCIM";
    Sensitive = "sensitive": Peer [Refusal],
        "the receiver does not accept personal data in a URL";
    Database = "database": Service [AnyMessage],
        "the attempt could not read its data from the database; the log says why";
    UnreadablePayload = "unreadable_payload": Service [Unreadable],
        "this release cannot read the payload; finish the upgrade if a newer release wrote it, or else cancel it and \
         correct the program that recorded it";
    Expired = "expired": Service [TimeRanOut],
        "it reached its maximum age before it could be sent; fix the cause that its attempts show";
    Abandoned = "abandoned": Peer [],
        "it waited for 30 days behind a failed delivery of its ordering key, or for a receiver that held it back";
    Superseded = "superseded": Peer [],
        "a newer delivery replaced it";
    Panicked = "panicked": Service [],
        "the channel's code panicked; the log has the place";
    SENDER_DIED = "sender_died": Service [],
        meaning_from_engine(Reason::SENDER_DIED);
    EFFECT_FAILED = "effect_failed": Service [AlwaysAFault],
        meaning_from_engine(Reason::EFFECT_FAILED);
    Secret = "secret": Service [AnyMessage],
        "the secret for this receiver is missing or unusable; the log names its file or variable",
        for_mail: "the file with the relay's password, key or token is missing or unusable; check password-file or \
         token-file in --smtp-url (POSTRIDER_SMTP_URLS), and that the file is mounted. The log names it";
    ReceiverPaused = "receiver_paused": Peer [AlwaysAFault],
        "the receiver is paused; resume it to send";
    ReceiverDisabled = "receiver_disabled": Peer [],
        "the receiver was disabled";
    ReceiverRemoved = "receiver_removed": Peer [],
        "the receiver was removed";
    Unfetched = "unfetched": Peer [Routine],
        "the receiver has not fetched it yet";
    InvalidRequest = "invalid_request": Peer [Refusal],
        "the receiver found the token malformed";
    InvalidKey = "invalid_key": Peer [Refusal],
        "the receiver does not know the signing key; it must reload /jwks.json";
    InvalidIssuer = "invalid_issuer": Peer [Refusal],
        "the receiver expects another issuer; compare it with --issuer (POSTRIDER_ISSUER)";
    InvalidAudience = "invalid_audience": Peer [Refusal],
        "the receiver expects another audience; compare it with the stream's --audience";
    AuthenticationFailed = "authentication_failed": Peer [Refusal],
        "the receiver did not accept the Authorization header; compare the secret";
    AccessDenied = "access_denied": Peer [Refusal],
        "the receiver does not allow you to send to it";
    InvalidState = "invalid_state": Peer [Refusal],
        "the receiver did not ask for this verification";
}

channel_kinds! {
    // Mail relays.
    MAILBOX_FULL = "mailbox_full" in [Mail]: Person [Refusal],
        "the recipient's mailbox is full, or gets too much mail at the moment";
    SENDER_REFUSED = "sender_refused" in [Mail]: Peer [Refusal, AnyMessage],
        "the mail relay does not let this SMTP user, address or machine send",
        advice: "check that your account at the mail relay may send mail, and may use this From address. At \
         Microsoft 365, an application needs the permission FullAccess for its mailbox, and SendAs for another sender";
    RELAYING_DENIED = "relaying_denied" in [Mail]: Peer [Refusal, AnyMessage],
        "the mail relay takes mail only for its own domains; add SMTP credentials to --smtp-url \
         (POSTRIDER_SMTP_URLS), or have it relay for this machine";
    TOO_LARGE = "too_large" in [Mail]: Service [],
        "the message is larger than the mail relay accepts; the log has both sizes";
    NO_8BITMIME = "no_8bitmime" in [Mail]: Service [],
        "the mail relay does not offer 8BITMIME, and the message has 8-bit content that is signed or malformed";
    NO_RELAY = "no_relay" in [Mail]: Service [],
        "there is no mail relay, so e-mail is dropped",
        advice: "start your service or `postrider serve` with --smtp-url (POSTRIDER_SMTP_URLS)";
    // Only a test of the relay reports it. An attempt stores `tls`, with this as the cause.
    NO_STARTTLS = "no_starttls" in []: Peer [],
        "the mail relay does not offer STARTTLS";
    RELAY_BUSY = "relay_busy" in [Mail]: Peer [Refusal],
        "the mail relay limits its rate or its connections, so mail waits for its turn",
        advice: "no action is needed unless password resets wait too; then ask the relay's provider for a higher \
         limit";
    TOO_MANY_LOGINS = "too_many_logins" in [Mail]: Peer [Refusal, AnyMessage],
        "the mail relay has had too many authentication attempts, so new ones wait",
        advice: "if this lasts, check which other programs log in with this account, or ask the relay's provider for \
         a higher limit";
    SENDING_LIMIT = "sending_limit" in [Mail]: Peer [Refusal, AnyMessage],
        "the mail relay's limit for this sender is reached",
        advice: "have the limit of your account at the mail relay raised, or add a second --smtp-url \
         (POSTRIDER_SMTP_URLS)";
    BULK_LIMIT = "bulk_limit" in [Mail]: Operator [],
        "bulk mail has reached its limit for a day (--bulk-per-day or POSTRIDER_BULK_PER_DAY)",
        advice: "no action is needed, because the rest goes out as the limit allows";

    // Providers' mail APIs.
    API_KEY_REFUSED = "api_key_refused" in [Mail]: Peer [Refusal, BeforeMessage],
        "the mail provider refuses the API key; correct the key in --smtp-url (POSTRIDER_SMTP_URLS). Amazon SES \
         needs an IAM access key there, not SMTP credentials. At Mailgun, check that the host is in the key's region";
    API_PERMISSION_MISSING = "api_permission_missing" in [Mail]: Peer [Refusal, AnyMessage],
        "the API key may not send this mail; allow it ses:SendEmail and ses:SendRawEmail for the sender's identity, \
         and for its configuration set if it has one";
    SENDER_UNVERIFIED = "sender_unverified" in [Mail]: Peer [Refusal, AnyMessage],
        "the mail provider has not verified the sender; check the From address, verify its domain there, and check \
         that the key is for that domain. Amazon SES verifies per region, so check the region in the \
         relay's URL. SES must also verify the --bounce-address (POSTRIDER_BOUNCE_ADDRESSES), and in its sandbox the \
         recipient";
    ACCOUNT_IN_SANDBOX = "account_in_sandbox" in [Mail]: Peer [Refusal, AnyMessage],
        "the account at the mail provider may only send test mail; verify your own domain there, and have the \
         account approved";
    ACCOUNT_SUSPENDED = "account_suspended" in [Mail]: Peer [Refusal, AnyMessage],
        "the mail provider has stopped the account or its key; the provider's dashboard says why";
    ACCOUNT_WITHOUT_CREDIT = "account_without_credit" in [Mail]: Peer [Refusal, AnyMessage],
        "the account at the mail provider has no credit left; buy more there";
    API_STREAM_UNKNOWN = "api_stream_unknown" in [Mail]: Peer [Refusal],
        "the server at Postmark cannot send through this message stream; create a broadcast stream there, and name \
         it with ?bulk-stream=NAME in --smtp-url (POSTRIDER_SMTP_URLS)";
    API_REQUEST_REFUSED = "api_request_refused" in [Mail]: Peer [Refusal, AnyMessage],
        "the mail provider refuses the request; the cause is not known, so check the settings of your account there, \
         and the host in --smtp-url (POSTRIDER_SMTP_URLS). For Mailgun, check the domain too";
    API_UNAVAILABLE = "api_unavailable" in [Mail]: Peer [Refusal, AnyMessage],
        "the mail provider's API has a fault, or did not confirm the mail; check its status page, and the host in \
         --smtp-url (POSTRIDER_SMTP_URLS)";
    API_RECIPIENT_REFUSED = "api_recipient_refused" in [Mail]: Person [Refusal, HardBounce],
        "the mail provider takes the recipient's address for invalid, or has suppressed it; if the person misses the \
         mail and the address is right, remove it from the provider's suppression list";
    API_MESSAGE_REFUSED = "api_message_refused" in [Mail]: Peer [Refusal],
        "the mail provider refuses the message; the cause is not known, but the usual ones are a header, an \
         attachment or a sender that it does not accept";
    API_UNSUPPORTED_MESSAGE = "api_unsupported_message" in [Mail]: Service [],
        "the mail provider's API cannot carry this message unchanged; change the part that the log names, or add a \
         relay that takes MIME to --smtp-url (POSTRIDER_SMTP_URLS)";
    API_UNSUPPORTED_ADDRESS = "api_unsupported_address" in [Mail]: Person [],
        "the mail provider's API takes no address with quotation marks, or with other characters than ASCII before \
         the @";

    // Access tokens that Postrider fetches.
    TOKEN_REFUSED = "token_refused" in [Mail, Scim]: Peer [Refusal, BeforeMessage],
        "the token issuer refuses the client secret, the client id or the scope; check them and token-url, and \
         whether the secret has expired. They are in --smtp-url (POSTRIDER_SMTP_URLS), or for SCIM in the secret \
         oauth:NAME. The client must allow client_secret_post or client_secret_basic";
    TOKEN_UNAVAILABLE = "token_unavailable" in [Mail, Scim]: Peer [AnyMessage],
        "the token issuer cannot be reached, or gives no access token; check token-url and the issuer's status page. \
         The log has the cause";

    ADDRESS_HELD = "address_held" in [Mail]: Service [Routine],
        "an operator holds all mail to the recipient's address; `postrider deliveries held` lists the holds";

    // Mail that cannot be built.
    MISSING_SEAL_KEY = "missing_seal_key" in [Mail]: Service [Unreadable, AnyMessage],
        "the replica lacks the key that the mail is sealed with (--seal-key or POSTRIDER_SEAL_KEY); the log has the \
         key's id";
    MISSING_LINK_KEY = "missing_link_key" in [Mail]: Service [AnyMessage],
        "the mail needs a link, and the replica has no link key (--link-key or POSTRIDER_LINK_KEY)",
        advice: "give every replica this setting";
    MISSING_MAIL_DOMAIN = "missing_mail_domain" in [Mail]: Service [],
        "the replica may not send from the sender's domain (--mail-domain or POSTRIDER_MAIL_DOMAINS)",
        advice: "add the domain to this setting on every replica, or correct the sender in your application";
    MISSING_TEMPLATE = "missing_template" in [Mail]: Service [],
        "the replica lacks the mail's template (--mail-templates or POSTRIDER_MAIL_TEMPLATES)",
        advice: "give every replica this setting";
    TEMPLATE_FIELDS = "template_fields" in [Mail]: Service [],
        "a field that the mail's template needs is missing or has a wrong value";
    INVALID_CONTENT = "invalid_content" in [Mail]: Service [],
        "the mail has no subject with text, or a template beside them, or a member that is unknown or has the wrong \
         type";
    INVALID_SUBJECT = "invalid_subject" in [Mail]: Service [],
        "the subject has a line break, a control character or over 998 bytes";
    INVALID_HEADER = "invalid_header" in [Mail]: Service [],
        "a header of the mail is not allowed, malformed or too long, or stands twice";
    INVALID_ATTACHMENT = "invalid_attachment" in [Mail]: Service [],
        "an attachment has a bad name, type, id or encoding, or there are over 100";
    INVALID_LINE = "invalid_line" in [Mail]: Service [],
        "the MIME message has a NUL, a lone CR, or a line of over 998 bytes that cannot be encoded";
    BROKEN_SEAL = "broken_seal" in [Mail]: Service [],
        "the content, sender or recipients of the mail are not those that were sealed";
    ERASED = "erased" in [Mail]: Service [],
        "the content of the mail was erased";

    // All built-in channels.
    REPLICA_OVERLOADED = "replica_overloaded" in [Mail, Logout, Ssf, Scim, Webhook]: Service [AnyMessage],
        "the replica or its database was too busy to begin the attempt; if this lasts, give the busy one more CPU";

    // Logouts, security events and webhooks.
    // A 400 response to a token that an earlier attempt may have delivered. It is a failure and no success, because
    // 400 can also mean that the client could not end the session (OIDC Back-Channel Logout 1.0, 2.8).
    PROBABLY_LOGGED_OUT = "probably_logged_out" in [Logout]: Peer [Refusal, OneAccount],
        "probably logged out already, because the client refused a repeat of a token whose first answer was lost";
    // Only stored rows of releases up to 0.9.0 have this.
    WAITING_TO_SIGN = "waiting_to_sign" in [Logout, Ssf]: Service [Routine],
        "a replica of 0.9.0 or older was too busy to sign the token; no action is needed";
    EARLIER_EVENT = "earlier_event" in [Ssf, Scim]: Peer [Routine],
        "an event that was recorded earlier must reach the receiver first";
    WEBHOOK_KEY_ERROR = "webhook_key" in [Webhook]: Service [],
        "no webhook key of this replica opens the endpoint's secret or headers; add the --webhook-key \
         (POSTRIDER_WEBHOOK_KEY) that sealed them";

    // SCIM.
    WAITING_FOR_MEMBERS = "waiting_for_members" in [Scim]: Peer [Routine],
        "the group waits until the destination has its new members";
    APPLYING_GROUPS = "applying_groups" in [Scim]: Peer [Routine],
        "Postrider is recording the changes of the people who gain or lose access by the destination's groups";
    WAITING_FOR_NAME = "waiting_for_name" in [Scim]: Peer [Routine],
        "another account or group still has the name or address at the destination, and a delivery that changes that \
         is on its way";
    WAITING_FOR_EVIDENCE = "waiting_for_evidence" in [Scim]: Peer [Routine],
        "the destination's reads may be a minute old, and do not show the result of an earlier request yet";
    ACCESS_REMAINS = "access_remains" in [Scim]: Peer [OneAccount],
        "a user may still have access, because the destination refused or ignored each request to end it; end the \
         access at the destination, and then retry the delivery";
    NOT_SCIM = "not_scim" in [Scim]: Peer [],
        "a web page or a proxy answered instead of SCIM; check the destination's URL, and that its proxy has a route \
         to it";
    COMPRESSED_ANSWER = "compressed_answer" in [Scim]: Peer [],
        "the destination compressed its answer although it was asked not to";
    ANSWER_TOO_LARGE = "answer_too_large" in [Scim]: Peer [],
        "the destination's answer is too large to be read";
    UNCONFIRMED_DELETION = "unconfirmed_deletion" in [Scim]: Peer [],
        "the destination may still have the account or group, because it cannot be searched for it; look there and \
         delete it";
    UNPROVEN_LINK = "unproven_link" in [Scim]: Peer [OneAccount],
        "the linked user or group has another name or address at the destination and may be someone else's, so nothing \
         was sent; if it is the same, undo that change there, and then retry the delivery";

    // Simple channels. Two kinds are those of mail, in other words.
    SIMPLE_MISSING_SEAL_KEY = "missing_seal_key" in [Simple]: Service [Unreadable, AnyMessage],
        "the replica lacks the key that the message is sealed with (Settings.seal_keys); the log has the key's id";
    SIMPLE_BROKEN_SEAL = "broken_seal" in [Simple]: Service [],
        "the message was changed or moved to another channel after it was sealed";
    UNREADABLE_MESSAGE = "unreadable_message" in [Simple]: Service [],
        "the stored message does not fit its type in the running service; deploy a type that reads it";
    UNSENDABLE_REQUEST = "unsendable_request" in [Simple]: Service [],
        "the channel's function made a header or a body that cannot be sent; the log says which";

    // Directories.
    LEFT_TO_HOST_ERROR = "left_to_host" in [Mail, Ssf, Scim]: Service [Routine, OtherDirectory],
        "it waits for a running replica that reads your service's own tables";
    MISSING_DIRECTORY_ERROR = "missing_directory" in [Mail, Ssf, Scim]: Service [OtherDirectory],
        "it needs your service's own tables, and the replica reads only Postrider's; start the service that has the \
         directory";
    MISSING_REFERENCE_TABLES_ERROR = "missing_reference_tables" in [Mail, Ssf, Scim]: Service [OtherDirectory],
        "it needs Postrider's tables, and the replica reads your service's own; start `postrider serve` with this \
         channel";

    // Successes without a send.
    VERIFICATION_ENDED = "verification_ended" in [Mail]: Peer [NotSent],
        "the link was no longer needed: the address was verified, removed or replaced, or the account is disabled";
    RECOVERY_ENDED = "recovery_ended" in [Mail]: Peer [NotSent, TimeRanOut],
        "the link was no longer needed: the recovery was used, cancelled or expired, its address is gone, or the \
         account is disabled";
    NOT_A_RECIPIENT = "not_a_recipient" in [Mail]: Peer [NotSent],
        "the account is disabled, has opted out or no longer has a verified address";
    GROUPS_APPLIED = "groups_applied" in [Scim]: Peer [NotSent],
        "the destination's new groups are applied, and each person or group that changes has a delivery of its own";
    UP_TO_DATE = "up_to_date" in [Scim]: Peer [NotSent],
        "nothing had changed since the destination's last update";
}
