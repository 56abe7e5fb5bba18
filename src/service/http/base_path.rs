//! Serves the routes under a path prefix.

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderValue, Uri, header};
use axum::response::{IntoResponse, Redirect, Response};
use tower::ServiceExt;

use super::serve::Handlers;
use crate::config::BasePath;

impl BasePath {
    /// Makes the router serve its paths with and without the prefix, and refer to them with it. The
    /// shortcut knows no prefix, so it is dropped.
    pub(crate) fn apply(self, handlers: Handlers) -> Handlers {
        if self.0.is_empty() {
            return handlers;
        }
        let router = handlers.router;
        let forward = move |request| self.clone().forward(router.clone(), request);
        Handlers {
            router: Router::new().fallback(forward),
            shortcut: None,
            app: handlers.app,
        }
    }

    async fn forward(self, router: Router, mut request: Request) -> Response {
        let target = request
            .uri()
            .path_and_query()
            .map_or("", |target| target.as_str());
        match target.strip_prefix(&*self.0) {
            // The console's links are relative to a directory.
            Some(rest) if rest.is_empty() || rest.starts_with('?') => {
                return Redirect::permanent(&format!("{}/{rest}", self.0)).into_response();
            }
            Some(rest) if rest.starts_with('/') => {
                // An absolute URI keeps its host, which the access rules may need.
                let mut parts = request.uri().clone().into_parts();
                parts.path_and_query = rest.parse().ok();
                if let Ok(uri) = Uri::from_parts(parts) {
                    *request.uri_mut() = uri;
                }
            }
            _ => {}
        }

        request.extensions_mut().insert(self.clone());
        let Ok(mut response) = router.oneshot(request).await;
        if let Some(location) = response.headers_mut().get_mut(header::LOCATION)
            && let Ok(prefixed) =
                HeaderValue::from_bytes(&[self.0.as_bytes(), location.as_bytes()].concat())
        {
            *location = prefixed;
        }
        response
    }
}
