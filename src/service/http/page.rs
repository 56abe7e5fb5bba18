//! Cursor pagination for the routes that return lists.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::{Deserialize, Serialize};
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::{Array, Content, ObjectBuilder, Ref, RefOr, Response, ResponseBuilder, Type};
use utoipa::{IntoParams, IntoResponses, ToSchema};

use crate::domain::error::Refusal;

const DEFAULT_LIMIT: i64 = 100;
const LIMIT_MAX: i64 = 1000;
/// A page ends early once its items have this many SKUs together, so that no request needs much memory or
/// keeps a thread from the purchases.
const SKUS_MAX: usize = 2_500;

/// An item of a list.
pub(super) trait Listed {
    /// Its position in the list. Its text is the cursor of the next page.
    type Position: Display;
    /// The most items that are read at a time.
    const CHUNK: i64 = 250;

    fn position(&self) -> Self::Position;

    /// Returns the number of SKUs that it describes.
    fn skus(&self) -> usize {
        1
    }
}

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
    pub(super) items: Vec<T>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

impl<C> PageQuery<C> {
    /// Returns the validated page size.
    fn limit(&self) -> Result<i64, Refusal> {
        match self.limit.unwrap_or(DEFAULT_LIMIT) {
            limit @ 1..=LIMIT_MAX => Ok(limit),
            _ => Err(Refusal::invalid(format!("limit must be 1 to {LIMIT_MAX}"))),
        }
    }

    /// Reads the page that follows `after`. `read` returns as many items after a position as it is asked for,
    /// unless the list ends. Only a page that has met that end lacks `next`, so the last page may be empty.
    pub(super) async fn read<T: Listed, F, E>(
        &self,
        mut after: Option<T::Position>,
        read: impl Fn(Option<T::Position>, i64) -> F,
    ) -> Result<Page<T>, Refusal>
    where
        F: Future<Output = Result<Vec<T>, E>>,
        Refusal: From<E>,
    {
        let mut missing = self.limit()?;
        let mut items = Vec::new();
        let mut skus = 0;
        while missing > 0 && skus < SKUS_MAX {
            let size = missing.min(T::CHUNK);
            let chunk = read(after, size).await?;
            let is_last = (chunk.len() as i64) < size;
            after = chunk.last().map(T::position);
            skus += chunk.iter().map(T::skus).sum::<usize>();
            missing -= size;
            items.extend(chunk);
            if is_last {
                return Ok(Page { items, next: None });
            }
        }
        let next = after.map(|position| position.to_string());
        Ok(Page { items, next })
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
            query_parameter(
                "limit",
                "The maximum number of items. A page of large items can be shorter.",
                limit,
            ),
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
