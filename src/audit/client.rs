//! Sends the HTTP steps of a shop file.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use cookie::Cookie;
use cookie::time::OffsetDateTime;
use flashlock_platform::http::root_cause;
use reqwest::header::{
    ACCEPT_ENCODING, CONTENT_TYPE, COOKIE, HeaderMap, HeaderName, HeaderValue, LOCATION,
    RETRY_AFTER, SET_COOKIE,
};
use reqwest::redirect::Policy;
use reqwest::{RequestBuilder, Url};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::file::ShopFile;
use super::file::response::{Capture, Response};
use super::file::step::{Body, Request};
use super::file::template::{self, Context, Variables, percent_encode, text_of};
use super::history::Answer;
use super::secrets::Secrets;
use super::statement::shorten;

const BODY_BYTES_MAX: usize = 8 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const ID_CHARS_MIN: usize = 8;
const EXCERPT_CHARS_MAX: usize = 400;

pub(super) struct Client {
    http: reqwest::Client,
    /// The base URLs of the shop's processes. No request goes anywhere else.
    pub urls: Vec<String>,
    headers: BTreeMap<String, String>,
    secrets: Rc<Secrets>,
}

/// The state of one user agent. Its cookies ignore domains, because each process has its own address.
#[derive(Debug, Clone, Default)]
pub(super) struct Session {
    pub variables: Variables,
    /// Whether its requests are part of a race, and so cannot wait for a rate limit.
    pub is_racing: bool,
    /// When a poll ends, if not after its `poll_s`.
    pub poll_deadline: Option<Instant>,
    pub cookies: BTreeMap<String, String>,
}

/// A completed step. Its texts are masked.
#[derive(Debug)]
pub(super) struct Exchange {
    /// The method, the path and the query.
    pub request: String,
    pub answer: Answer,
    pub status: Option<u16>,
    /// The start of the body, or the reason that there is none.
    pub excerpt: String,
    /// The name of a value that a successful response should have contained.
    pub missing_capture: Option<String>,
    pub retry_after: Option<Duration>,
    /// The duration of the request, or of the last one if the step polls.
    pub duration: Duration,
}

impl Client {
    /// Each request has its own connection, so that the client never repeats one by itself.
    pub(super) fn new(
        file: &ShopFile,
        urls: Vec<String>,
        secrets: Rc<Secrets>,
    ) -> reqwest::Result<Self> {
        let http = flashlock_platform::http::http_client()
            .no_proxy()
            .redirect(Policy::none())
            .pool_max_idle_per_host(0)
            .timeout(Duration::from_secs(file.timeout_s))
            .build()?;
        Ok(Self {
            http,
            urls,
            headers: file.headers.clone(),
            secrets,
        })
    }

    /// Sends a step to `process`, and updates the session. Fails only if the request cannot be built.
    pub(super) async fn send(
        &self,
        session: &mut Session,
        request: &Request,
        captures: &BTreeMap<String, Capture>,
        process: usize,
    ) -> Result<Exchange, String> {
        let base = &self.urls[process % self.urls.len()];
        session
            .variables
            .insert("base_url".to_string(), base.as_str().into());
        let url = self.url(request, &session.variables, base)?;
        let usual = Instant::now() + Duration::from_secs(request.poll_s.unwrap_or(0));
        let deadline = session.poll_deadline.take().unwrap_or(usual);

        let mut exchange = loop {
            let started = Instant::now();
            let mut exchange = match receive(self.build(request, session, url.clone())?).await {
                Ok(response) => self.interpret(request, captures, &response, session),
                Err(error) if error.is_timeout() => {
                    Exchange::without_response(Answer::TimedOut, "timed out")
                }
                Err(error) => Exchange::without_response(Answer::Failed, &root_cause(&error)),
            };
            exchange.duration = started.elapsed();
            if exchange.answer != Answer::Failed || Instant::now() >= deadline {
                break exchange;
            }
            sleep(POLL_INTERVAL).await;
        };
        let query = url
            .query()
            .map(|query| format!("?{query}"))
            .unwrap_or_default();
        exchange.request = self
            .secrets
            .mask(&format!("{} {}{query}", request.method, url.path()));
        Ok(exchange)
    }

    /// A captured URL is moved to `base`, because it names the process that has issued it.
    fn url(&self, request: &Request, variables: &Variables, base: &str) -> Result<Url, String> {
        let rendered = template::render(&request.url, variables, Context::Url)?;
        let own_paths = self
            .urls
            .iter()
            .filter_map(|url| rendered.strip_prefix(url));
        let path = own_paths
            .chain([rendered.as_str()])
            .find(|path| path.starts_with('/'));
        let path = path.ok_or_else(|| format!("the URL must be a path, or start with {base}/"))?;
        let url = Url::parse(&format!("{base}{path}")).map_err(|error| error.to_string())?;
        for (name, value) in url.query_pairs() {
            self.secrets.add_field(&name, &value);
        }
        Ok(url)
    }

    fn build(
        &self,
        request: &Request,
        session: &Session,
        url: Url,
    ) -> Result<RequestBuilder, String> {
        let variables = &session.variables;
        let (content_type, body) = self.body(&request.body, variables)?;
        let cookies = session
            .cookies
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let cookies = Vec::from_iter(cookies).join("; ");

        let mut headers = vec![
            (CONTENT_TYPE.as_str(), content_type.to_string()),
            (COOKIE.as_str(), cookies),
        ];
        headers.retain(|(_, value)| !value.is_empty());
        // A shared header waits for its values, as a token does for the login.
        let shared = self.headers.iter().filter_map(|(name, value)| {
            Some((
                name.as_str(),
                template::render(value, variables, Context::Plain).ok()?,
            ))
        });
        headers.extend(shared);
        for (name, value) in &request.headers {
            headers.push((name, template::render(value, variables, Context::Plain)?));
        }

        let mut map = HeaderMap::new();
        for (name, value) in headers {
            self.secrets.add_field(name, &value);
            let header = HeaderName::try_from(name)
                .ok()
                .zip(HeaderValue::try_from(value).ok());
            let (name, value) =
                header.ok_or_else(|| format!("the header {name:?} has invalid characters"))?;
            map.insert(name, value);
        }
        // Headers that are copied from a browser ask for compression, which would hide the body.
        map.remove(ACCEPT_ENCODING);
        if !request.method.is_safe() {
            // Some servers refuse a POST whose length is not stated.
            map.insert(reqwest::header::CONTENT_LENGTH, body.len().into());
        }
        Ok(self
            .http
            .request(request.method.clone(), url)
            .headers(map)
            .body(body))
    }

    /// Returns the content type and the body.
    fn body(&self, body: &Body, variables: &Variables) -> Result<(&'static str, String), String> {
        let render = |text, context| template::render(text, variables, context);
        let json = match body {
            Body::None => return Ok(("", String::new())),
            Body::Text(text) => return Ok(("", render(text, Context::Plain)?)),
            Body::Form(fields) => {
                let mut pairs = Vec::new();
                for (name, value) in fields {
                    let name = render(name, Context::Plain)?;
                    let value = render(value, Context::Plain)?;
                    self.secrets.add_field(&name, &value);
                    pairs.push(format!(
                        "{}={}",
                        percent_encode(&name),
                        percent_encode(&value)
                    ));
                }
                return Ok(("application/x-www-form-urlencoded", pairs.join("&")));
            }
            Body::Json(json) => template::render_json(json, variables)?.to_string(),
            Body::JsonText(text) => render(text, Context::Json)?,
        };
        let parsed = serde_json::from_str(&json)
            .map_err(|error| format!("`json` is not valid JSON: {error}"))?;
        self.secrets.add_fields(&parsed);
        Ok(("application/json", json))
    }

    fn interpret(
        &self,
        request: &Request,
        captures: &BTreeMap<String, Capture>,
        response: &Response,
        session: &mut Session,
    ) -> Exchange {
        self.store_cookies(response, session);
        self.secrets.add_fields(&response.json);

        let is_expected = match &request.expect {
            Some(pattern) => pattern.matches(response),
            None => (200..300).contains(&response.status),
        };
        let mut answer = match &request.refused {
            Some(pattern) if pattern.matches(response) => Answer::Refused,
            _ if is_expected => Answer::Succeeded,
            _ => Answer::Failed,
        };

        let mut missing_capture = None;
        for (name, capture) in captures.iter().filter(|_| answer == Answer::Succeeded) {
            match capture
                .render(&session.variables)
                .extract(response, &session.cookies)
            {
                Some(value) => {
                    self.secrets.add_opaque(name, &text_of(&value));
                    session.variables.insert(name.clone(), value);
                }
                None => missing_capture = Some(name.clone()),
            }
        }
        if missing_capture.is_some() {
            answer = Answer::Failed;
        }

        let body = self.secrets.mask(&response.body);
        let words = body.split(|c: char| c.is_whitespace() || c.is_control());
        let body = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
        let retry_after_s = response
            .headers
            .get(RETRY_AFTER)
            .and_then(|it| it.to_str().ok()?.parse().ok());
        Exchange {
            request: String::new(),
            answer,
            status: Some(response.status),
            excerpt: shorten(&body, EXCERPT_CHARS_MAX),
            missing_capture,
            retry_after: retry_after_s.map(Duration::from_secs),
            duration: Duration::ZERO,
        }
    }

    fn store_cookies(&self, response: &Response, session: &mut Session) {
        let headers = response.headers.get_all(SET_COOKIE).iter();
        for cookie in headers.filter_map(|header| Cookie::parse(header.to_str().ok()?).ok()) {
            let (name, value) = cookie.name_value();
            if value.is_empty() || has_expired(&cookie) {
                session.cookies.remove(name);
            } else {
                self.secrets.add_opaque(name, cookie.value_trimmed());
                session.cookies.insert(name.to_string(), value.to_string());
            }
        }
    }
}

impl Session {
    /// Returns a session with the same values and no cookies.
    pub(super) fn fork(&self) -> Self {
        Self {
            variables: self.variables.clone(),
            ..Self::default()
        }
    }

    pub(super) fn set(&mut self, name: &str, value: impl Into<Value>) {
        self.variables.insert(name.to_string(), value.into());
    }
}

impl Exchange {
    pub(super) fn without_response(answer: Answer, reason: &str) -> Self {
        Self {
            request: String::new(),
            answer,
            status: None,
            excerpt: reason.to_string(),
            missing_capture: None,
            retry_after: None,
            duration: Duration::ZERO,
        }
    }

    /// Returns the status and the body without ids and times, by which two refusals are compared.
    pub(super) fn wording(&self) -> String {
        let words = self
            .excerpt
            .split(|c: char| !c.is_alphanumeric() && !"-:.+".contains(c));
        let constant =
            words.filter(|word| word.len() < ID_CHARS_MIN || !word.contains(char::is_numeric));
        format!("{:?} {}", self.status, String::from_iter(constant))
    }

    /// Describes the request and its response in one line.
    pub(super) fn describe(&self) -> String {
        let status = self
            .status
            .map(|status| format!("{status} "))
            .unwrap_or_default();
        format!("{} → {status}{}", self.request, self.excerpt)
    }

    /// Explains why the step has not succeeded, and how to correct the file.
    pub(super) fn explain(&self) -> String {
        let advice = match (self.answer, &self.missing_capture, self.status) {
            (_, Some(name), _) => format!("The response lacks the value to capture as `{name}`"),
            (Answer::Refused, ..) => "The response matches `refused`".to_string(),
            (Answer::TimedOut, ..) => "If the shop is only slow, raise `timeout_s`".to_string(),
            (_, _, None) => "The shop sent no response".to_string(),
            _ => "The response matches neither `expect` nor `refused`. Correct the request, or those keys".to_string(),
        };
        format!("{}\n{advice}.", self.describe())
    }
}

fn has_expired(cookie: &Cookie) -> bool {
    match cookie.max_age() {
        Some(age) => !age.is_positive(),
        None => cookie
            .expires_datetime()
            .is_some_and(|at| at <= OffsetDateTime::now_utc()),
    }
}

async fn receive(request: RequestBuilder) -> reqwest::Result<Response> {
    let mut response = request.send().await?;
    if let Some(location) = resolve_location(&response) {
        response.headers_mut().insert(LOCATION, location);
    }
    let mut body = Vec::new();
    while body.len() < BODY_BYTES_MAX
        && let Some(chunk) = response.chunk().await?
    {
        body.extend(chunk);
    }
    Ok(Response {
        status: response.status().as_u16(),
        headers: std::mem::take(response.headers_mut()),
        json: serde_json::from_slice(&body).unwrap_or_default(),
        body: String::from_utf8_lossy(&body).into_owned(),
    })
}

/// Returns the URL of a redirect whose `Location` is relative to the request's path.
fn resolve_location(response: &reqwest::Response) -> Option<HeaderValue> {
    let location = response.headers().get(LOCATION)?.to_str().ok()?;
    let is_relative = response.status().is_redirection() && !location.starts_with('/');
    response
        .url()
        .join(location)
        .ok()
        .filter(|_| is_relative)?
        .as_str()
        .try_into()
        .ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_cookie_expires_by_its_max_age_or_else_by_its_date() {
        for (attributes, is_expired) in [
            ("Path=/", false),
            ("Max-Age=0", true),
            ("Max-Age=-1", true),
            ("Expires=Thu, 01 Jan 1970 00:00:00 GMT", true),
            ("Max-Age=60; Expires=Thu, 01 Jan 1970 00:00:00 GMT", false),
        ] {
            let cookie = super::Cookie::parse(format!("cart=deleted; {attributes}")).unwrap();
            assert_eq!(super::has_expired(&cookie), is_expired, "{attributes}");
        }
    }
}
