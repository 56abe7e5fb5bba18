//! Serves the web console at `/` and the interactive API documentation at `/docs`.
//!
//! Both are static files, embedded in the binary, whose scripts call the public REST API. The files
//! contain no data, so they need no token.

pub mod text;

use axum::Router;
use axum::body::Bytes;
use axum::http::header;
use axum::routing::{MethodRouter, get};

pub use self::text::Messages;

const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

/// A file that is served as `/console/NAME`.
pub struct Asset {
    pub name: &'static str,
    pub content: &'static str,
}

/// Embeds the named files of a directory, which is relative to the calling source file.
#[macro_export]
macro_rules! assets {
    ($directory:literal, [$($name:literal),* $(,)?]) => {
        &[$($crate::console::Asset {
            name: $name,
            content: include_str!(concat!($directory, "/", $name)),
        }),*]
    };
}
pub use crate::assets;

const ASSETS: &[Asset] = assets!(
    "console/assets",
    [
        "activities.js",
        "activity.js",
        "activity-actions.js",
        "activity-labels.js",
        "api.js",
        "attempts.js",
        "base.css",
        "change-strategy.js",
        "chart.css",
        "comparison.js",
        "comparison-picker.js",
        "conditions.js",
        "console.css",
        "create.js",
        "csv.js",
        "dead-letters.js",
        "dialog.js",
        "docs.js",
        "dom.js",
        "double-click.js",
        "form.js",
        "icon.svg",
        "main.js",
        "metrics.js",
        "order-actions.js",
        "order-activities.js",
        "order-labels.js",
        "orders.js",
        "pages.js",
        "periods.js",
        "published.js",
        "refunds.js",
        "results.js",
        "schema.js",
        "session.js",
        "settings.js",
        "shell.js",
        "side-by-side.js",
        "stock.js",
        "strategy-picker.js",
        "text.js",
        "time-axis.js",
        "timeline.js",
        "widgets.js",
    ]
);

/// Additions to the console, such as the demo's pages.
#[derive(Default)]
pub struct Extension {
    /// Each of these replaces the built-in file with the same name, if there is one.
    pub assets: &'static [Asset],
    pub messages: Messages,
}

/// Builds the routes of the pages and their files.
pub(crate) fn router(extension: &Extension) -> Router {
    let page = file("index.html", include_str!("console/assets/index.html"));
    let mut router = Router::new().route("/", page.clone()).route("/docs", page);

    let is_kept = |asset: &&Asset| extension.assets.iter().all(|new| new.name != asset.name);
    for Asset { name, content } in ASSETS.iter().filter(is_kept).chain(extension.assets) {
        router = router.route(&format!("/console/{name}"), file(name, *content));
    }
    for (name, content) in text::files(&extension.messages) {
        router = router.route(&format!("/console/{name}"), file(name, content));
    }
    router
}

fn file(name: &str, content: impl Into<Bytes>) -> MethodRouter {
    let media_type = match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("json") => "application/json",
        Some("svg") => "image/svg+xml",
        _ => "application/octet-stream",
    };
    let headers = [
        (header::CONTENT_TYPE, media_type),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // A browser must not combine cached scripts with those of a newer release.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    get((headers, content.into()))
}
