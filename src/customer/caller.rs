//! The customer or operator who asks for an action, and the settings that limit them.

use std::num::NonZeroU32;
use std::sync::Arc;

use sqlx::pool::PoolConnection;
use sqlx::{Postgres, Transaction};

use super::connections::{ConnectionWithPermit, SharedPool};
use super::error::ActionError;
use crate::channels::webhook::{SYSTEM_CUSTOMER, WebhookKey};
use crate::model::delivery::MAX_KEY_BYTES;
use crate::model::limits::of_api;
use crate::model::names;
use crate::outbound::AddressPolicy;
use crate::primary::Primary;
use crate::queue::Operator;

/// The pool and the settings that all callers of one process share.
#[derive(Debug, Clone)]
pub(crate) struct ActionConfig {
    pub(crate) connections: Arc<SharedPool>,
    /// An operator's policy. A customer gets it without the private networks.
    pub(crate) address_policy: AddressPolicy,
    pub(crate) webhook_key: Option<WebhookKey>,
    pub(crate) endpoints_per_customer: NonZeroU32,
    /// The webhook channel's rate for an endpoint that has none of its own.
    pub(crate) owner_per_second: Option<NonZeroU32>,
}

impl ActionConfig {
    /// The defaults, with a pool that connects at its first use.
    pub(crate) fn new(primary: &Primary) -> Self {
        Self {
            connections: Arc::new(SharedPool::new(primary)),
            address_policy: AddressPolicy::default(),
            webhook_key: None,
            endpoints_per_customer: of_api::DEFAULT_MAX_ENDPOINTS_PER_CUSTOMER,
            owner_per_second: None,
        }
    }
}

/// The reason why a customer's name is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameError {
    /// It is empty or too long.
    Length,
    /// This customer's endpoints hear of the holds of all customers.
    Reserved,
}

pub(crate) fn check_name(customer: &str) -> Result<(), NameError> {
    if !(1..=MAX_KEY_BYTES).contains(&customer.len()) {
        Err(NameError::Length)
    } else if customer == SYSTEM_CUSTOMER {
        Err(NameError::Reserved)
    } else {
        Ok(())
    }
}

/// The party that asks for an action.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(super) config: Arc<ActionConfig>,
    /// `None` for an operator.
    customer: Option<String>,
    author: Operator,
}

impl Caller {
    /// `author` only names the caller in the history, and grants nothing.
    pub(crate) const fn new(config: Arc<ActionConfig>, customer: Option<String>, author: Operator) -> Self {
        Self { config, customer, author }
    }

    /// The customer that the caller is limited to.
    pub(crate) fn customer(&self) -> Option<&str> {
        self.customer.as_deref()
    }

    /// The author that actions are stored with.
    pub(crate) const fn author(&self) -> &Operator {
        &self.author
    }

    /// A connection for reading. Drop it before you ask for another, because a customer gets one at a time.
    pub(crate) async fn connect(&self) -> Result<ConnectionWithPermit<PoolConnection<Postgres>>, sqlx::Error> {
        self.config.connections.connect(self.customer()).await
    }

    /// Begins the transaction of an action. After [`ActionError::LockTimeout`], the action can start over.
    pub(crate) async fn begin(&self) -> Result<ConnectionWithPermit<Transaction<'static, Postgres>>, sqlx::Error> {
        self.config.connections.begin(self.customer(), self.customer().is_some()).await
    }

    /// Like [`begin`](Self::begin), but an operator waits only briefly for a lock too.
    pub(crate) async fn begin_with_short_lock_timeout(
        &self,
    ) -> Result<ConnectionWithPermit<Transaction<'static, Postgres>>, sqlx::Error> {
        self.config.connections.begin(self.customer(), true).await
    }

    /// Refuses a customer. `action` completes "a customer may not".
    pub(crate) fn deny_customer(&self, action: &str) -> Result<(), ActionError> {
        self.customer().map_or(Ok(()), |_| Err(ActionError::OutOfScope(action.to_owned())))
    }

    /// The customer that an action means: the caller itself, or else the one that it names.
    pub(crate) fn resolve_customer(&self, named: Option<String>) -> Result<Option<String>, ActionError> {
        if named.is_some() && named != self.customer {
            self.deny_customer("name another customer")?;
        }
        Ok(named.or_else(|| self.customer.clone()))
    }

    pub(crate) fn can_see_channel(&self, channel: &str) -> bool {
        self.customer.is_none() || channel == names::WEBHOOK
    }

    /// The author of a hold as the caller may see it. A customer learns no operator's name.
    pub(crate) fn visible_author(&self, author: Option<String>) -> Option<String> {
        author.filter(|_| self.customer.is_none())
    }

    pub(super) fn address_policy(&self) -> AddressPolicy {
        match self.customer {
            Some(_) => self.config.address_policy.without_private_networks(),
            None => self.config.address_policy.clone(),
        }
    }
}
