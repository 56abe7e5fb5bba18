//! Reduces an OpenAPI document to what a client depends on.
//!
//! Fields are identified by their location in a request or response, so the names and nesting of component schemas do
//! not matter.

use std::collections::BTreeSet;

use serde_json::Value;

const METHODS: [&str; 5] = ["get", "post", "put", "patch", "delete"];

/// Ends the expansion of recursive schemas.
const DEPTH_MAX: usize = 8;

#[derive(Debug, Default)]
pub struct Contract {
    /// Statements such as `POST /v1/activities request.booking can be "async"`. A later version may only add some.
    pub guarantees: BTreeSet<String>,
    required_inputs: BTreeSet<Input>,
}

/// A request field, parameter or body.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Input {
    parent: String,
    name: String,
}

pub struct Operation<'a> {
    pub method: String,
    /// The path with `{}` for each parameter.
    pub path: String,
    path_item: &'a Value,
    definition: &'a Value,
}

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Request,
    Response,
}

impl Contract {
    pub fn of(document: &Value) -> Self {
        let mut contract = Self::default();
        for operation in operations(document) {
            let route = format!("{} {}", operation.method, operation.path);
            contract.guarantees.insert(route.clone());
            contract.guarantees.insert(format!(
                "{route} has the id {}",
                operation.definition["operationId"]
            ));
            contract.add_request(document, &operation, &route);
            contract.add_responses(document, &operation, &route);
        }
        contract
    }

    /// Lists the inputs that a client of `released` may omit and this version requires. Required fields of a new
    /// operation or a new optional object do not affect such a client.
    pub fn newly_required(&self, released: &Self) -> Vec<String> {
        self.required_inputs
            .difference(&released.required_inputs)
            .filter(|input| released.guarantees.contains(&input.parent))
            .map(|input| format!("{}: {}", input.parent, input.name))
            .collect()
    }

    fn add_request(&mut self, document: &Value, operation: &Operation<'_>, route: &str) {
        for parameter in items(&operation.path_item["parameters"])
            .chain(items(&operation.definition["parameters"]))
        {
            let parameter = resolve(document, parameter);
            let name = match string(&parameter["in"]) {
                "path" => continue,
                "header" => format!("header {}", string(&parameter["name"]).to_lowercase()),
                place => format!("{place} {}", string(&parameter["name"])),
            };
            self.add_schema(
                document,
                &parameter["schema"],
                &format!("{route} {name}"),
                Direction::Request,
            );
            if parameter["required"] == true {
                self.require(route, &name);
            }
        }

        let body = resolve(document, &operation.definition["requestBody"]);
        for (_, content) in entries(&body["content"]) {
            self.add_schema(
                document,
                &content["schema"],
                &format!("{route} request"),
                Direction::Request,
            );
        }
        if body["required"] == true {
            self.require(route, "request body");
        }
    }

    fn add_responses(&mut self, document: &Value, operation: &Operation<'_>, route: &str) {
        for (status, response) in entries(&operation.definition["responses"]) {
            let response = resolve(document, response);

            // An operation may stop failing in some way, so problems are compared across the whole API.
            let is_problem = response["content"]
                .get("application/problem+json")
                .is_some();
            let location = if is_problem {
                "problem".to_string()
            } else {
                format!("{route} {status}")
            };
            self.guarantees.insert(location.clone());

            for (header, _) in entries(&response["headers"]) {
                self.guarantees.insert(format!(
                    "{location} has the header {}",
                    header.to_lowercase()
                ));
            }
            for (_, content) in entries(&response["content"]) {
                self.add_schema(document, &content["schema"], &location, Direction::Response);
            }
        }
    }

    fn add_schema(
        &mut self,
        document: &Value,
        schema: &Value,
        location: &str,
        direction: Direction,
    ) {
        if !schema.is_object() || location.matches(['.', '[']).count() > DEPTH_MAX {
            return;
        }
        self.add_keywords(schema, location, direction);

        for part in referenced(document, schema)
            .into_iter()
            .chain(items(&schema["allOf"]))
        {
            self.add_schema(document, part, location, direction);
        }
        self.add_alternatives(document, schema, location, direction);

        for (name, property) in entries(&schema["properties"]) {
            self.add_schema(document, property, &format!("{location}.{name}"), direction);
        }
        self.add_schema(
            document,
            &schema["items"],
            &format!("{location}[]"),
            direction,
        );
        self.add_schema(
            document,
            &schema["additionalProperties"],
            &format!("{location}.*"),
            direction,
        );
    }

    fn add_keywords(&mut self, schema: &Value, location: &str, direction: Direction) {
        self.guarantees.insert(location.to_string());

        for json_type in items(&schema["type"])
            .map(string)
            .chain(schema["type"].as_str())
        {
            // A response field may stop being nullable.
            if json_type != "null" || direction == Direction::Request {
                self.guarantees.insert(has_type(location, json_type));
            }
        }
        for value in items(&schema["enum"]).chain(schema.get("const")) {
            self.guarantees.insert(format!("{location} can be {value}"));
        }
        if direction == Direction::Request {
            for name in items(&schema["required"]) {
                self.require(location, string(name));
            }
        }
    }

    /// Adds `oneOf` and `anyOf`. A field is required only if every alternative that has its parent requires it.
    fn add_alternatives(
        &mut self,
        document: &Value,
        schema: &Value,
        location: &str,
        direction: Direction,
    ) {
        let mut alternatives = Vec::new();
        for alternative in items(&schema["oneOf"]).chain(items(&schema["anyOf"])) {
            let mut contract = Self::default();
            contract.add_schema(document, alternative, location, direction);
            alternatives.push(contract);
        }

        for input in alternatives
            .iter()
            .flat_map(|alternative| &alternative.required_inputs)
        {
            if !alternatives
                .iter()
                .any(|alternative| alternative.allows_omitting(input))
            {
                self.required_inputs.insert(input.clone());
            }
        }
        self.guarantees.extend(
            alternatives
                .into_iter()
                .flat_map(|alternative| alternative.guarantees),
        );
    }

    fn allows_omitting(&self, input: &Input) -> bool {
        self.guarantees.contains(&has_type(&input.parent, "object"))
            && !self.required_inputs.contains(input)
    }

    fn require(&mut self, parent: &str, name: &str) {
        self.required_inputs.insert(Input {
            parent: parent.to_string(),
            name: name.to_string(),
        });
    }
}

/// Lists the operations that are not deprecated. A later version may remove the others.
pub fn operations(document: &Value) -> Vec<Operation<'_>> {
    let mut operations = Vec::new();
    for (path, path_item) in entries(&document["paths"]) {
        let segments: Vec<&str> = path
            .split('/')
            .map(|part| if part.starts_with('{') { "{}" } else { part })
            .collect();
        let path = segments.join("/");

        for (method, definition) in
            entries(path_item).filter(|(key, _)| METHODS.contains(&key.as_str()))
        {
            if definition["deprecated"] == true {
                continue;
            }
            operations.push(Operation {
                method: method.to_uppercase(),
                path: path.clone(),
                path_item,
                definition,
            });
        }
    }
    operations
}

/// Lists the status, type and fields of every example problem anywhere in `value`.
pub fn problems(value: &Value) -> BTreeSet<String> {
    if let Some(problem_type) = value["type"]
        .as_str()
        .filter(|name| name.starts_with("/problems/"))
    {
        return entries(value)
            .map(|(field, _)| format!("{} {problem_type} has {field}", value["status"]))
            .collect();
    }
    entries(value)
        .map(|(_, child)| child)
        .chain(items(value))
        .flat_map(problems)
        .collect()
}

fn has_type(location: &str, json_type: &str) -> String {
    format!("{location} has the type {json_type}")
}

fn referenced<'a>(document: &'a Value, value: &Value) -> Option<&'a Value> {
    let pointer = value["$ref"].as_str()?.trim_start_matches('#');
    Some(
        document
            .pointer(pointer)
            .unwrap_or_else(|| panic!("{pointer} does not exist")),
    )
}

fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    referenced(document, value).unwrap_or(value)
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn string(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not a string"))
}
