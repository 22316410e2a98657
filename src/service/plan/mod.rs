//! Checks the settings of `serve` before it starts or writes anything.

use std::sync::Arc;
use std::time::Duration;

use postrider::channels::BackchannelLogout;
use postrider::channels::mail::links::LinkKeys;
use postrider::host::channel::{Channel, Channels};
use postrider::host::subsystem::SubsystemConfig;
use postrider::identity::ReferenceDirectory;
use postrider::keys::signing::SigningKeys;
use postrider::keys::text_file::shown;
use postrider::outbound::{AddressPolicy, Destination, HttpsClient, HttpsConfig, HttpsSetupError};
use url::Url;

use super::admin::Access;
use super::arguments::ServeArguments;
use super::engine;
use super::mail::MailPlan;
use super::scim;
use super::ssf::SsfPlan;
use super::webhooks;
use crate::failure::{Exit, Failure};
use crate::given_keys;

/// Settings that fit each other, with the contents of the files that they name.
pub(super) struct Plan {
    pub(super) channels: Channels,
    pub(super) config: SubsystemConfig,
    /// `None` if no channel signs tokens.
    pub(super) keys: Option<SigningKeys>,
    /// `None` if this process sends no links and takes no unsubscribes.
    pub(super) link_keys: Option<LinkKeys>,
    /// Present with `--ssf`.
    pub(super) ssf: Option<SsfPlan>,
    /// The access to the admin page, or `None` if the page is off.
    pub(super) admin: Option<Access>,
    /// A line for people about the sender and the relays.
    pub(super) mail: String,
    /// The pages that `postrider dev` adds.
    pub(super) inbox: Option<axum::Router>,
}

impl Plan {
    pub(super) fn new(arguments: &ServeArguments) -> Result<Self, Failure> {
        refuse_choice_of_channels(arguments)?;
        let identity = arguments.signs().then(|| Identity::new(arguments)).transpose()?;
        secrets_folder(arguments)?;
        let admin = arguments.admin.access(arguments.listen)?;
        let config = arguments.engine.config();
        let send_timeout = config.engine.send_timeout;
        let mut channels: Vec<Arc<dyn Channel>> = Vec::new();
        let (mut link_keys, mut ssf, mut mail) =
            (None, None, "e-mail is left to other processes, because --smtp-url is not set".to_owned());
        if let Some(Identity { issuer, keys }) = &identity {
            let logout = BackchannelLogout::new(
                Arc::new(ReferenceDirectory),
                client(arguments, send_timeout)?,
                issuer.clone(),
                keys.clone(),
            );
            channels.push(Arc::new(logout.with_limits(arguments.limits.limits(&arguments.engine))));
        }
        if identity.is_some() || arguments.mail.has_relay() {
            let mail_plan = MailPlan::new(arguments, send_timeout)?;
            channels.extend(mail_plan.channels);
            (link_keys, mail) = (mail_plan.link_keys, mail_plan.told);
        }
        if let Some(Identity { issuer, keys }) = &identity {
            ssf = SsfPlan::new(arguments, issuer, keys, send_timeout)?;
            if let Some(ssf) = &ssf {
                channels.extend(ssf.channels(arguments, send_timeout)?);
            }
        }
        channels.extend(scim::channel(arguments, send_timeout)?);
        channels.extend(webhooks::channel(arguments, send_timeout)?);
        let channels = Channels::new(channels).map_err(|error| engine::refused(&error.into()))?;
        let channels = channels.with_policies(|policy| arguments.policies.apply(arguments.engine.apply(policy)));
        config.prove(&channels).map_err(|error| engine::refused(&error))?;
        Ok(Self {
            channels,
            config,
            keys: identity.map(|identity| identity.keys),
            link_keys,
            ssf,
            admin,
            mail,
            inbox: None,
        })
    }
}

/// The issuer of ID tokens, and the keys that sign for it.
struct Identity {
    issuer: String,
    keys: SigningKeys,
}

impl Identity {
    fn new(arguments: &ServeArguments) -> Result<Self, Failure> {
        let text = &arguments.issuer;
        // Only the policy of `postrider dev` accepts an http URL, and only one on this machine.
        let is_local =
            text.starts_with("http://") && Destination::parse_with(text, &arguments.networks.policy()).is_ok();
        Ok(Self { issuer: if is_local { text.clone() } else { issuer(text)? }, keys: signing_keys(arguments)? })
    }
}

fn refuse_choice_of_channels(arguments: &ServeArguments) -> Result<(), Failure> {
    if !arguments.has_channel() {
        return Err(Failure::new(Exit::Usage, "no channel is switched on")
            .advise("for logout, set --issuer (POSTRIDER_ISSUER) and --signing-key (POSTRIDER_SIGNING_KEYS)")
            .advise("for e-mail, set --smtp-url; for webhooks, --webhook-key; for provisioning, --scim"));
    }
    match arguments.needs_identity() {
        Some(flag) if arguments.schema.without_identity => Err(Failure::new(
            Exit::Usage,
            format!(
                "{flag} needs the identity schema, but --without-identity (POSTRIDER_WITHOUT_IDENTITY) leaves it out"
            ),
        )
        .advise("remove one of the two")),
        _ => Ok(()),
    }
}

/// Checks the issuer and returns it byte for byte. It must be an https URL with a host and without user, query and
/// fragment (OpenID Connect Discovery 1.0, 3).
pub(super) fn issuer(text: &str) -> Result<String, Failure> {
    if text.is_empty() {
        let what = "the issuer is missing: logout and security events need --issuer (POSTRIDER_ISSUER)";
        return Err(Failure::new(Exit::Usage, what));
    }
    let url = Url::parse(text).ok().filter(|url| {
        let bare = url.query().is_none() && url.fragment().is_none();
        bare && url.username().is_empty() && url.password().is_none()
    });
    let printable = text.bytes().all(|byte| byte.is_ascii_graphic());
    if url.is_some() && printable && text.starts_with("https://") {
        return Ok(text.to_owned());
    }
    Err(Failure::new(Exit::Usage, format!("--issuer (POSTRIDER_ISSUER) {text:?} is not a valid issuer"))
        .advise("use an https URL without user, query and fragment, exactly as in the `iss` of your ID tokens"))
}

pub(super) fn signing_keys(arguments: &ServeArguments) -> Result<SigningKeys, Failure> {
    if arguments.signing_keys.is_empty() {
        return Err(Failure::new(
            Exit::Usage,
            "the signing key is missing: set --signing-key (POSTRIDER_SIGNING_KEYS)",
        )
        .advise("create one with `postrider keys generate signing.pem`, and pass --signing-key signing.pem")
        .advise("or leave out --issuer, if you send neither logouts nor security events"));
    }
    given_keys::signing_keys(&arguments.signing_keys).map_err(|error| {
        Failure::new(Exit::Usage, "cannot use --signing-key (POSTRIDER_SIGNING_KEYS)")
            .because(&error)
            .advise("create a new key with `postrider keys generate FILE`")
    })
}

/// Checks that the folder of secrets can be listed. The secrets themselves are read when they are needed.
fn secrets_folder(arguments: &ServeArguments) -> Result<(), Failure> {
    let Some(folder) = &arguments.secrets else { return Ok(()) };
    std::fs::read_dir(folder).map(drop).map_err(|error| {
        let what = format!("cannot use --secrets (POSTRIDER_SECRETS) {}", shown(folder).display());
        Failure::new(Exit::Usage, what)
            .because(&error)
            .advise("create the folder, with one file for each secret, or correct the path")
    })
}

pub(super) fn client(arguments: &ServeArguments, send_timeout: Duration) -> Result<HttpsClient, Failure> {
    client_with(arguments.networks.policy(), arguments, send_timeout)
}

pub(super) fn client_with(
    policy: AddressPolicy,
    arguments: &ServeArguments,
    send_timeout: Duration,
) -> Result<HttpsClient, Failure> {
    let config = HttpsConfig::default();
    let config = HttpsConfig {
        policy,
        extra_roots: arguments.extra_roots.clone(),
        name_server: arguments.name_server,
        connect_timeout: config.connect_timeout.min(send_timeout),
        total_timeout: send_timeout,
        ..config
    };
    HttpsClient::new(config).map_err(|error| {
        let what = match &error {
            HttpsSetupError::Tls(_) if arguments.extra_roots.is_some() => {
                "cannot use --extra-roots (POSTRIDER_EXTRA_ROOTS)"
            }
            HttpsSetupError::Tls(_) => {
                "no root certificates: install the package ca-certificates, or set --extra-roots"
            }
            HttpsSetupError::Resolver { .. } => "no name server: set --name-server (POSTRIDER_NAME_SERVER)",
        };
        Failure::new(Exit::Usage, what).because(&error)
    })
}
