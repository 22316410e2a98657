//! Runs each call of a customer in a transaction of its own. The futures are [boxed](crate::model::boxed), so no host
//! compiles them.
//!
//! The host's transaction would not do. It would keep the locks of ordering keys and holds until its commit, it lacks
//! the [short timeouts](crate::receivers::third_party) of a third party, and a removal or a test commits several times.

use std::panic::resume_unwind;

use postrider_actors::{DeliveryId, Status};
use tokio::time::timeout;
use tracing::Instrument;

use super::error::CustomerError;
use crate::channels::webhook::{EndpointDetails, EndpointId, EndpointSecret, EndpointSettings, Endpoints, Replay};
use crate::customer::endpoints::{AllowedReplay, SecretAccess};
use crate::customer::{
    ACTION_TIMEOUT, ActionError, Caller, MAX_PAGE_SIZE, ReceiverQuery, deliveries, receivers, test_message,
};
use crate::model::boxed::BoxFuture;
use crate::queue::{Cursor, Filter, Found, Period};
use crate::receivers::third_party::LockRetries;
use crate::receivers::{Change, Changed, Listed, Tested};
use crate::status::search::Criteria;

type Call<T> = BoxFuture<'static, Result<T, CustomerError>>;

/// Runs `action`, and starts it over while it gives way to other transactions.
fn run<T, F>(caller: Caller, action: impl FnOnce(Caller) -> F + Clone + Send + 'static) -> Call<T>
where
    T: Send + 'static,
    F: Future<Output = Result<T, ActionError>> + Send,
{
    let attempts = async move {
        let mut retries = LockRetries::default();
        loop {
            let attempt = action.clone()(caller.clone());
            let result = attempt.await;
            if !matches!(result, Err(ActionError::LockTimeout | ActionError::CutOff)) || !retries.wait().await {
                return result.map_err(CustomerError::from_action);
            }
        }
    };
    Box::pin(async move {
        // A web server drops the call if its client hangs up. In a task of its own, the call still counts against its
        // customer while its statement runs, and a test message that fails is still cancelled.
        match tokio::spawn(timeout(ACTION_TIMEOUT, attempts).in_current_span()).await {
            Ok(Ok(result)) => result,
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            Ok(Err(_)) | Err(_) => Err(CustomerError::Busy),
        }
    })
}

pub(super) fn add(caller: Caller, url: String, settings: EndpointSettings) -> Call<EndpointId> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let (id, _) = receivers::add::<Endpoints>(&caller, &mut transaction, Some(&url), settings).await?;
        let id = EndpointId(id.parse().map_err(sqlx::Error::decode)?);
        transaction.commit().await?;
        Ok(id)
    })
}

pub(super) fn list(caller: Caller) -> Call<Vec<Listed<EndpointDetails>>> {
    run(caller, |caller| async move {
        let all = ReceiverQuery { id: None, name: None, after: None, limit: u32::MAX };
        let mut connection = caller.connect().await?;
        receivers::list::<Endpoints>(&caller, &mut connection, all).await
    })
}

pub(super) fn get(caller: Caller, id: EndpointId) -> Call<Listed<EndpointDetails>> {
    run(caller, move |caller| async move {
        let mut connection = caller.connect().await?;
        receivers::get::<Endpoints>(&caller, &mut connection, &id.to_string()).await
    })
}

pub(super) fn change(caller: Caller, id: EndpointId, change: Change<EndpointSettings>) -> Call<Changed> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let endpoint = receivers::find::<Endpoints>(&caller, &mut transaction, &id.to_string()).await?;
        let changed = receivers::change::<Endpoints>(&caller, &mut transaction, &endpoint, change).await?;
        transaction.commit().await?;
        Ok(changed)
    })
}

pub(super) fn hold(caller: Caller, id: EndpointId) -> Call<()> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let endpoint = receivers::find::<Endpoints>(&caller, &mut transaction, &id.to_string()).await?;
        receivers::hold(&caller, &mut transaction, &endpoint).await?;
        Ok(transaction.commit().await?)
    })
}

pub(super) fn release(caller: Caller, id: EndpointId) -> Call<()> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let endpoint = receivers::find::<Endpoints>(&caller, &mut transaction, &id.to_string()).await?;
        receivers::release::<Endpoints>(&caller, &mut transaction, &endpoint).await?;
        Ok(transaction.commit().await?)
    })
}

pub(super) fn remove(caller: Caller, id: EndpointId) -> Call<()> {
    run(caller, move |caller| async move { receivers::remove::<Endpoints>(&caller, &id.to_string()).await })
}

pub(super) fn test(caller: Caller, id: EndpointId) -> Call<Tested> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let endpoint = receivers::find::<Endpoints>(&caller, &mut transaction, &id.to_string()).await?;
        let test = test_message::record::<Endpoints>(&caller, &mut transaction, &endpoint).await?;
        transaction.commit().await?;
        test.result(&caller).await
    })
}

pub(super) fn secret(caller: Caller, id: EndpointId) -> Call<EndpointSecret> {
    run(caller, move |caller| async move {
        let mut connection = caller.connect().await?;
        let endpoint = receivers::find::<Endpoints>(&caller, &mut connection, &id.to_string()).await?;
        let access = SecretAccess::check(&caller, &mut connection, &endpoint).await?;
        access.read(&mut connection).await
    })
}

pub(super) fn rotate(caller: Caller, id: EndpointId) -> Call<EndpointSecret> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let endpoint = receivers::find::<Endpoints>(&caller, &mut transaction, &id.to_string()).await?;
        let access = SecretAccess::check(&caller, &mut transaction, &endpoint).await?;
        access.rotate(&mut transaction).await?;
        let secret = access.read(&mut transaction).await?;
        transaction.commit().await?;
        Ok(secret)
    })
}

pub(super) fn replay(caller: Caller, id: EndpointId, period: Period) -> Call<usize> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let endpoint = receivers::find::<Endpoints>(&caller, &mut transaction, &id.to_string()).await?;
        let messages = AllowedReplay::check(&caller, &endpoint, Replay::of(period))?.send(&mut transaction).await?;
        transaction.commit().await?;
        Ok(messages)
    })
}

pub(super) fn search(caller: Caller, filter: Filter, after: Option<Cursor>, limit: u32) -> Call<Found> {
    run(caller, move |caller| async move {
        if !(1..=MAX_PAGE_SIZE).contains(&limit) {
            return Err(ActionError::Invalid(format!("limit must be from 1 to {MAX_PAGE_SIZE}")));
        }
        let (period, after) = Cursor::search_bounds(after);
        let mut connection = caller.connect().await?;
        let page = deliveries::search(&caller, &mut connection, &Criteria::new(filter, period), after, limit).await?;
        Ok(Found::from_page(page))
    })
}

pub(super) fn payload(caller: Caller, id: DeliveryId) -> Call<String> {
    run(caller, move |caller| async move {
        let mut connection = caller.connect().await?;
        let delivery = deliveries::find(&caller, &mut connection, id).await?;
        Ok(deliveries::read_content(&mut connection, &delivery).await?.text)
    })
}

pub(super) fn resend(caller: Caller, id: DeliveryId) -> Call<DeliveryId> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let delivery = deliveries::find(&caller, &mut transaction, id).await?;
        let sent = if delivery.row().status == Status::Succeeded.as_str() {
            deliveries::send_again(&caller, &mut transaction, &delivery).await?
        } else {
            deliveries::retry(&caller, &mut transaction, &delivery).await?;
            id
        };
        transaction.commit().await?;
        Ok(sent)
    })
}

pub(super) fn cancel(caller: Caller, id: DeliveryId) -> Call<()> {
    run(caller, move |caller| async move {
        let mut transaction = caller.begin().await?;
        let delivery = deliveries::find(&caller, &mut transaction, id).await?;
        deliveries::cancel(&caller, &mut transaction, &delivery).await?;
        Ok(transaction.commit().await?)
    })
}
