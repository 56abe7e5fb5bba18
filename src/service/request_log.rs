//! Adds a request's id, method and path to the log lines that it causes.
//!
//! Most requests log nothing, and a span for each would cost several percent of the service's CPU
//! time. With this process's own logger, the span is therefore created only when a line is written.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::{HeaderValue, Method, Request, Uri};
use tracing::{Event, Instrument, Span, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// Whether [`WithRequest`] formats the log.
static IS_SPAN_DEFERRED: AtomicBool = AtomicBool::new(false);

tokio::task_local! {
    /// The request that the task works for, unless its span is entered already.
    static DEFERRED: Option<Arc<RequestContext>>;
}

/// What the log says about a request.
pub(crate) struct RequestContext {
    id: Option<HeaderValue>,
    method: Method,
    uri: Uri,
}

/// Formats each line within the span of the current request.
pub(super) struct WithRequest<F>(pub F);

/// Declares that the installed logger uses [`WithRequest`], and needs no spans to filter.
pub(super) fn defer_spans() {
    IS_SPAN_DEFERRED.store(true, Ordering::Relaxed);
}

/// Makes `future` log as part of the current request, even if it runs in another task.
pub(crate) fn in_current_request<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let deferred = DEFERRED.try_get().ok().flatten();
    DEFERRED.scope(deferred, future.in_current_span())
}

impl RequestContext {
    pub(crate) fn new<B>(id: Option<HeaderValue>, request: &Request<B>) -> Self {
        Self {
            id,
            method: request.method().clone(),
            uri: request.uri().clone(),
        }
    }

    /// Makes `future` log as part of this request.
    pub(crate) fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        if IS_SPAN_DEFERRED.load(Ordering::Relaxed) {
            DEFERRED.scope(Some(Arc::new(self)), future.instrument(Span::none()))
        } else {
            DEFERRED.scope(None, future.instrument(self.span()))
        }
    }

    fn span(&self) -> Span {
        tracing::info_span!(
            "request",
            id = self.id.as_ref().and_then(|id| id.to_str().ok()),
            method = %self.method,
            path = self.uri.path(),
        )
    }
}

impl<S, N, F> FormatEvent<S, N> for WithRequest<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let deferred = DEFERRED.try_get().ok().flatten();
        let _entered = deferred.map(|request| request.span().entered());
        self.0.format_event(context, writer, event)
    }
}
