// Reads the JSON schemas of the OpenAPI document.

/**
 * Flattens references, `allOf` and nullable `oneOf` into one schema.
 *
 * @param {OpenApi} api
 * @param {Schema} schema
 * @returns {Schema}
 */
export function resolve(api, { $ref, allOf = [], oneOf = [], ...own }) {
  const referenced = $ref ? [api.components.schemas[$ref.replace(/.*\//, "")]] : [];
  const inherited = [...referenced, ...allOf, ...oneOf.filter(({ type }) => type !== "null")];
  const parts = [...inherited.map((part) => resolve(api, part)), own];
  return {
    ...Object.assign({}, ...parts),
    properties: Object.assign({}, ...parts.map((part) => part.properties)),
    required: parts.flatMap((part) => part.required ?? []),
  };
}

/**
 * Lists the fields of a schema at every depth, with paths such as `skus[].stock`.
 *
 * @param {OpenApi} api
 * @param {Schema} schema
 * @returns {{ path: string, schema: Schema, isRequired: boolean }[]}
 */
export function fieldsOf(api, schema, parent = "") {
  const { items, properties = {}, required = [] } = resolve(api, schema);
  if (items) {
    return fieldsOf(api, items, `${parent}[]`);
  }
  const requiredFirst = new Set([...required, ...Object.keys(properties)]);
  return [...requiredFirst].flatMap((name) => {
    const property = properties[name];
    const path = parent ? `${parent}.${name}` : name;
    const field = { path, schema: resolve(api, property), isRequired: required.includes(name) };
    return [field, ...fieldsOf(api, property, path)];
  });
}

/** @param {Schema} schema A resolved schema. */
export function typeOf({ type }) {
  return [type].flat().find((name) => name !== "null") ?? "any";
}

/**
 * Returns a minimal value that matches a schema.
 *
 * @param {OpenApi} api
 * @param {Schema} unresolved
 * @returns {unknown}
 */
export function exampleOf(api, unresolved, name = "") {
  const schema = resolve(api, unresolved);
  const { properties = {}, required = [], items = {} } = schema;
  switch (typeOf(schema)) {
    case "object":
      return Object.fromEntries(required.map((key) => [key, exampleOf(api, properties[key], key)]));
    case "array":
      return [exampleOf(api, items, name)];
    case "string":
      return schema.enum?.[0] ?? `${name}-1`;
    default:
      return schema.default ?? schema.minimum ?? null;
  }
}
