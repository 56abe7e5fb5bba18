//! Cursor pagination for the routes that return lists.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::{Array, Content, ObjectBuilder, Ref, RefOr, Response, ResponseBuilder, Type};
use utoipa::{IntoParams, IntoResponses, ToSchema};

use crate::domain::error::Refusal;

const DEFAULT_LIMIT: i64 = 100;
const LIMIT_MAX: i64 = 1000;

/// The query parameters that select a page. `C` is the type of the cursor.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PageQuery<C> {
    pub cursor: Option<C>,
    pub limit: Option<i64>,
}

/// One page of a list.
#[derive(Debug, Serialize)]
pub(super) struct Page<T> {
    items: Vec<T>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

impl<C> PageQuery<C> {
    /// Returns the validated page size.
    pub(super) fn limit(&self) -> Result<i64, Refusal> {
        match self.limit.unwrap_or(DEFAULT_LIMIT) {
            limit @ 1..=LIMIT_MAX => Ok(limit),
            _ => Err(Refusal::invalid(format!("limit must be 1 to {LIMIT_MAX}"))),
        }
    }

    /// Builds the response. Every full page has a `next` cursor, so the last page may be empty.
    pub(super) fn page<T>(&self, items: Vec<T>, cursor: impl Fn(&T) -> String) -> Page<T> {
        let is_full = items.len() as i64 == self.limit.unwrap_or(DEFAULT_LIMIT);
        let next = items.last().filter(|_| is_full).map(cursor);
        Page { items, next }
    }
}

impl PageQuery<String> {
    /// Returns the sort key of the last item on the previous page, or `None` for the first page.
    pub(super) fn position<T>(&self, parse: fn(&str) -> Option<T>) -> Result<Option<T>, Refusal> {
        let invalid = || Refusal::invalid("cursor must be the `next` field of an earlier page");
        self.cursor
            .as_deref()
            .map(|cursor| parse(cursor).ok_or_else(invalid))
            .transpose()
    }
}

impl<C> IntoParams for PageQuery<C> {
    fn into_params(_location: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let cursor = ObjectBuilder::new().schema_type(Type::String);
        let limit = ObjectBuilder::new()
            .schema_type(Type::Integer)
            .minimum(Some(1))
            .maximum(Some(LIMIT_MAX))
            .default(Some(DEFAULT_LIMIT.into()));
        vec![
            query_parameter("cursor", "The `next` field of the previous page.", cursor),
            query_parameter("limit", "The maximum number of items.", limit),
        ]
    }
}

fn query_parameter(name: &str, description: &str, schema: ObjectBuilder) -> Parameter {
    ParameterBuilder::new()
        .name(name)
        .parameter_in(ParameterIn::Query)
        .description(Some(description))
        .schema(Some(schema))
        .build()
}

/// Refers to the schema of `T` by name. If `T` appears only in pages, it must be listed among the
/// components in `openapi.rs`.
impl<T: ToSchema> IntoResponses for Page<T> {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let next = ObjectBuilder::new()
            .schema_type(Type::String)
            .description(Some(
                "The cursor of the next page. Absent on the last page.",
            ));
        let schema = ObjectBuilder::new()
            .title(Some(format!("{}Page", T::name())))
            .property("items", Array::new(Ref::from_schema_name(T::name())))
            .required("items")
            .property("next", next);
        let response = ResponseBuilder::new()
            .description("One page of the list.")
            .content("application/json", Content::new(Some(schema)));
        BTreeMap::from([("200".to_string(), response.into())])
    }
}
