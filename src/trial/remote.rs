//! A deployment that the lab did not start, as far as its REST API shows it.

mod sale;
mod state;

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_platform::http::root_cause;
use flashlock_service::domain::strategy::StrategyKind;
use futures::StreamExt;
use futures::future::BoxFuture;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{Method, StatusCode, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::sleep;
use uuid::Uuid;

pub use self::sale::Speed;
pub use self::state::State;
use crate::definition::Target;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The service closes a connection that is idle for twice as long, which could race with a request.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// This keeps the buyers of a comparison apart from real users, in orders and in events.
const USER_PREFIX: &str = "flashlock-compare-";
const OTHER_SHOP: &str = "To test your own shop, use `flashlock audit shop.toml --target URL`; \
    `flashlock audit --init` writes that file";
const PAGE_ITEMS: &str = "1000";
const PAGES_MAX: usize = 10_000;
const ATTEMPTS_MAX: usize = 3;
const RETRY_DELAY: Duration = Duration::from_secs(1);
const CONCURRENT_CLOSES_MAX: usize = 16;

#[derive(Debug)]
pub struct Remote {
    pub urls: Vec<String>,
    /// A client that sends the operator's token.
    pub http: reqwest::Client,
    /// The activities that this process has created and not closed yet.
    open: Mutex<BTreeSet<Uuid>>,
}

#[derive(Deserialize)]
struct Page<T> {
    items: Vec<T>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct Offer {
    name: String,
    available: bool,
}

#[derive(Deserialize)]
struct Problem {
    #[serde(rename = "type")]
    kind: String,
    detail: String,
}

impl Remote {
    /// Connects on first use. A proxy would distort the load, and a redirect could send it to
    /// another host, so the client uses neither.
    pub fn new(target: &Target) -> Result<Self, LabError> {
        let mut headers = HeaderMap::new();
        if let Some(token) = &target.token {
            let mut value =
                HeaderValue::try_from(format!("Bearer {token}")).map_err(|_invalid| {
                    LabError::other("the operator's token has invalid characters")
                })?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        let http = flashlock_platform::http::http_client()
            .no_proxy()
            .redirect(Policy::none())
            .default_headers(headers)
            .pool_idle_timeout(IDLE_MAX)
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT);
        Ok(Self {
            urls: target.urls.clone(),
            http: http.build()?,
            open: Mutex::default(),
        })
    }

    pub(super) fn user_id(user: &str) -> String {
        format!("{USER_PREFIX}{user}")
    }

    /// Returns the strategies that every URL offers. Fails unless each accepts the token as an
    /// operator's.
    pub fn strategies(&self) -> BoxFuture<'_, Result<Vec<StrategyKind>, LabError>> {
        Box::pin(async move {
            let mut common: Option<Vec<StrategyKind>> = None;
            for base in &self.urls {
                let _: Page<serde::de::IgnoredAny> = self.get(url(base, "/v1/overview")?).await?;
                let offers: Vec<Offer> = self.get(url(base, "/v1/strategies")?).await?;
                let available = offers.iter().filter(|offer| offer.available);
                let offered: Vec<_> = available
                    .filter_map(|offer| offer.name.parse().ok())
                    .collect();
                common
                    .get_or_insert_with(|| offered.clone())
                    .retain(|it| offered.contains(it));
            }
            Ok(common.unwrap_or_default())
        })
    }

    /// Notes an activity before it is created, so that it is closed even if the response is lost.
    pub(super) fn own(&self, activity: Uuid) {
        self.open().insert(activity);
    }

    /// Closes an activity of this process. If that fails, [`Self::close_all`] tries again.
    pub async fn close(&self, activity: Uuid) {
        if self
            .try_close(activity, 0)
            .await
            .is_some_and(|status| status.is_success())
        {
            self.open().remove(&activity);
        }
    }

    /// Closes the remaining activities of this process, and names those that stay open.
    pub fn close_all(&self) -> BoxFuture<'_, Result<(), LabError>> {
        Box::pin(async move {
            let activities = self.open().clone();
            futures::stream::iter(activities)
                .for_each_concurrent(CONCURRENT_CLOSES_MAX, |activity| {
                    self.close_patiently(activity)
                })
                .await;

            let left: Vec<_> = self.open().iter().map(Uuid::to_string).collect();
            if left.is_empty() {
                return Ok(());
            }
            Err(LabError::other(format!(
                "these activities may still be open; close each with POST /v1/activities/ID/close: {}",
                left.join(", ")
            )))
        })
    }

    /// An activity that is not found may still be on its way, so only the last attempt believes it.
    async fn close_patiently(&self, activity: Uuid) {
        for attempt in 1..=ATTEMPTS_MAX {
            let status = self.try_close(activity, attempt).await;
            let is_absent = attempt == ATTEMPTS_MAX && status == Some(StatusCode::NOT_FOUND);
            if is_absent || status.is_some_and(|status| status.is_success()) {
                self.open().remove(&activity);
                return;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn try_close(&self, activity: Uuid, via: usize) -> Option<StatusCode> {
        let base = &self.urls[via % self.urls.len()];
        let request = self
            .http
            .post(format!("{base}/v1/activities/{activity}/close"));
        Some(request.send().await.ok()?.status())
    }

    /// Reads every page of a list.
    async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, LabError> {
        let mut items = Vec::new();
        let mut cursor = None;
        for _ in 0..PAGES_MAX {
            let mut url = url(&self.urls[0], path)?;
            url.query_pairs_mut()
                .append_pair("limit", PAGE_ITEMS)
                .extend_pairs(cursor.map(|cursor| ("cursor", cursor)));
            let page: Page<T> = self.get(url).await?;
            items.extend(page.items);
            cursor = page.next;
            if cursor.is_none() {
                return Ok(items);
            }
        }
        Err(LabError::other(format!(
            "{path} has more than {PAGES_MAX} pages"
        )))
    }

    async fn get<T: DeserializeOwned>(&self, url: Url) -> Result<T, LabError> {
        self.request(Method::GET, url, None).await
    }

    /// Sends a request that is safe to repeat, and retries while the service is busy.
    async fn request<T: DeserializeOwned>(
        &self,
        method: Method,
        url: Url,
        body: Option<&Value>,
    ) -> Result<T, LabError> {
        let failure = |reason: String| LabError::other(format!("{method} {url}: {reason}"));
        let send = async || {
            let mut request = self.http.request(method.clone(), url.clone());
            if let Some(body) = body {
                request = request.json(body);
            }
            let response = request.send().await;
            response.map_err(|error| failure(root_cause(&error)))
        };

        let mut response = send().await?;
        for _ in 1..ATTEMPTS_MAX {
            if response.status() == StatusCode::SERVICE_UNAVAILABLE {
                sleep(RETRY_DELAY).await;
                response = send().await?;
            }
        }

        let status = response.status();
        if status.is_success() {
            let body = response.json().await;
            return body.map_err(|error| {
                let cause = root_cause(&error);
                failure(format!("not flashlock's API: {cause}. {OTHER_SHOP}"))
            });
        }
        let detail = match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                "set FLASHLOCK_OPERATOR_TOKEN to the operator's token".to_string()
            }
            _ => match response.json::<Problem>().await {
                Ok(problem) if problem.kind.contains("/problems/") => problem.detail,
                _ if status.is_server_error() => String::new(),
                _ => format!("This is not a flashlock service. {OTHER_SHOP}"),
            },
        };
        Err(failure(format!(
            "{status}. {}",
            detail.replace(char::is_control, " ")
        )))
    }

    fn open(&self) -> MutexGuard<'_, BTreeSet<Uuid>> {
        self.open.lock().expect("the mutex is not poisoned")
    }
}

fn url(base: &str, path: &str) -> Result<Url, LabError> {
    Url::parse(&format!("{base}{path}")).map_err(LabError::other)
}
