//! What the buyers of a shop can order.

use serde_json::Value;

use super::template::{self, Variables, text_of};

pub(crate) const PRODUCT: &str = "product";
pub(crate) const QUANTITY: &str = "quantity";
/// The placeholder of a JSON array with all lines of an order.
pub(crate) const LINES: &str = "lines";

#[derive(Debug)]
pub(crate) struct Catalog {
    /// The values of `{{product}}` that have a stock and books. Without any, the file has one unnamed product.
    pub products: Vec<Value>,
    /// Further values of `{{product}}`, whose units count in the books of the products.
    pub bundles: Vec<Value>,
    pub quantity_max: i64,
    /// False if the file captures a `quantity` of its own.
    pub defines_quantity: bool,
}

impl Catalog {
    /// Returns the number of products that have books.
    pub(crate) fn stocked(&self) -> usize {
        self.products.len().max(1)
    }

    pub(crate) fn for_sale(&self) -> usize {
        self.stocked() + self.bundles.len()
    }

    pub(super) fn items(&self) -> impl Iterator<Item = &Value> {
        self.products.iter().chain(&self.bundles)
    }

    /// Returns the names by which a report shows the products, and then the bundles.
    pub(crate) fn names(&self) -> Vec<String> {
        let name = |item: &Value| text_of(item.get("name").or(item.get("id")).unwrap_or(item));
        self.items().map(name).collect()
    }

    pub(super) fn placeholders(&self) -> Vec<String> {
        let product = self
            .products
            .first()
            .into_iter()
            .flat_map(values)
            .map(|(name, _)| name);
        product
            .chain(self.defines_quantity.then(|| QUANTITY.to_string()))
            .collect()
    }

    /// Gives `{{product}}` and `{{quantity}}` their values.
    pub(crate) fn choose(
        &self,
        product: usize,
        quantity: i64,
        variables: &mut Variables,
    ) -> Result<(), String> {
        if let Some(item) = self.items().nth(product) {
            variables.extend(values(&template::render_json(item, variables)?));
        }
        if self.defines_quantity {
            variables.insert(QUANTITY.to_string(), quantity.into());
        }
        Ok(())
    }
}

/// Returns the placeholders of one product. A table has one for each of its keys.
pub(super) fn values(item: &Value) -> Vec<(String, Value)> {
    match item {
        Value::Object(fields) => fields
            .iter()
            .map(|(key, value)| (format!("{PRODUCT}.{key}"), value.clone()))
            .collect(),
        _ => vec![(PRODUCT.to_string(), item.clone())],
    }
}
