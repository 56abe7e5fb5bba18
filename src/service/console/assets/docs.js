// Renders the OpenAPI document, with a form that sends each request.

import { exchange, newId, request, withQuery } from "./api.js";
import { fill, h } from "./dom.js";
import { field, form, submitButton, textInput, tokenInput } from "./form.js";
import { exampleOf, fieldsOf, typeOf } from "./schema.js";
import { storedToken } from "./session.js";
import { t, translated } from "./text.js";
import { badge, card, codeBlock, deferred, emptyState, pageHeader } from "./widgets.js";

/** @typedef {Operation & { method: string, path: string }} Endpoint */

/** @type {Record<string, Tone>} */
const METHOD_TONES = { GET: "accent", POST: "good", PATCH: "warning" };

/** A token that is entered here takes the place of the console's, and is not stored. */
const token = tokenInput();

function currentToken() {
  return token.value.trim() || storedToken();
}

export function docsPage() {
  const source = h("a", { class: "button", href: "openapi.json" }, "openapi.json");
  return [
    pageHeader(t("docs-title"), t("docs-hint"), source),
    deferred(async () => reference(await request("GET", "openapi.json"))),
  ];
}

/** @param {OpenApi} api */
function reference(api) {
  const endpoints = Object.entries(api.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({
      ...operation,
      path,
      method: method.toUpperCase(),
    })),
  );
  const groups = api.tags.map(({ name, description }) =>
    card(
      name,
      h("p", { class: "muted" }, translated(`api-tag-${name}`, description)),
      endpoints.filter(({ tags }) => tags.includes(name)).map((endpoint) => entry(api, endpoint)),
    ),
  );

  const noMatch = h("div", { hidden: true }, emptyState(t("docs-no-match"), ""));
  const filter = textInput({ type: "search", required: false });
  filter.oninput = () => {
    groups.forEach((group) => applyFilter(group, filter.value.trim().toLowerCase()));
    noMatch.hidden = groups.some((group) => !group.hidden);
  };
  const controls = [
    field(t("docs-filter"), filter),
    field(t("docs-token"), token, t("docs-token-hint")),
  ];
  return [card("", h("div", { class: "columns" }, controls)), groups, noMatch];
}

/**
 * @param {HTMLElement} group
 * @param {string} term
 */
function applyFilter(group, term) {
  const entries = [...group.children].filter((child) => child instanceof HTMLDetailsElement);
  for (const details of entries) {
    details.hidden = !details.firstChild?.textContent?.toLowerCase().includes(term);
  }
  group.hidden = entries.every((details) => details.hidden);
}

/**
 * Builds an endpoint's summary line. The rest is rendered when it is first expanded.
 *
 * @param {OpenApi} api
 * @param {Endpoint} endpoint
 */
function entry(api, endpoint) {
  const { method, path, operationId, summary } = endpoint;
  const details = h(
    "details",
    { class: "endpoint", id: operationId },
    h(
      "summary",
      {},
      badge(METHOD_TONES[method], method),
      " ",
      h("code", {}, path),
      " ",
      h("span", { class: "muted" }, translated(`api-${operationId}`, summary)),
    ),
  );
  const expand = () =>
    details.append(
      h("div", { class: "columns" }, contract(api, endpoint), requestForm(api, endpoint)),
    );
  details.addEventListener("toggle", expand, { once: true });
  return details;
}

/**
 * @param {OpenApi} api
 * @param {Endpoint} endpoint
 */
function contract(api, { operationId, description, requestBody, responses }) {
  const outcomes = Object.entries(responses).map(([status, response]) =>
    h(
      "details",
      { class: "response" },
      h("summary", {}, statusBadge(Number(status)), " ", prose(response.description)),
      fieldList(api, response),
    ),
  );
  return h(
    "div",
    {},
    h("p", {}, prose(translated(`api-${operationId}-description`, description))),
    requestBody && [h("h3", {}, t("docs-fields")), fieldList(api, requestBody)],
    h("h3", {}, t("docs-responses")),
    outcomes,
  );
}

/** @param {Payload} payload */
function schemaOf({ content = {} }) {
  return Object.values(content)[0]?.schema ?? {};
}

/**
 * @param {OpenApi} api
 * @param {Payload} payload
 */
function fieldList(api, payload) {
  const items = fieldsOf(api, schemaOf(payload)).map(({ path, schema, isRequired }) => {
    const { minimum, maximum } = schema;
    const traits = [
      schema.enum?.join(" | ") ??
        (typeOf(schema) === "string" ? schema.format : undefined) ??
        typeOf(schema),
      isRequired && t("docs-required"),
      minimum !== undefined && maximum !== undefined && t("docs-range", { minimum, maximum }),
      schema.default !== undefined && t("docs-default", { value: String(schema.default) }),
    ];
    return h(
      "li",
      {},
      h("strong", {}, h("code", {}, path)),
      " ",
      h("span", { class: "muted" }, traits.filter(Boolean).join(" · ")),
      h("div", { lang: "en" }, prose(schema.description)),
    );
  });
  return h("ul", { class: "schema" }, items);
}

/** Renders the code spans of a Markdown text. */
function prose(text = "") {
  return text.split("`").map((part, index) => (index % 2 === 1 ? h("code", {}, part) : part));
}

/** @param {number} status */
function statusBadge(status) {
  return badge(status < 400 ? "good" : "bad", String(status));
}

/**
 * @param {OpenApi} api
 * @param {Endpoint} endpoint
 */
function requestForm(api, endpoint) {
  const { parameters = [], requestBody } = endpoint;
  const fields = parameters.map(({ name, required = false, description }) => {
    const value = name === "Idempotency-Key" && newId();
    return field(name, textInput({ name, required, value }), description && prose(description));
  });
  if (requestBody) {
    const example = JSON.stringify(exampleOf(api, schemaOf(requestBody)), null, 2);
    const editor = h("textarea", { name: "body", rows: 10, spellcheck: "false" }, example);
    fields.push(field(t("docs-body"), editor));
  }

  const result = h("div", { role: "status" });
  const sender = form(fields, submitButton(t("docs-send")), async (data) => {
    fill(result);
    if (token.reportValidity()) {
      fill(result, await send(endpoint, data));
    }
  });
  return h("div", {}, h("h3", {}, t("docs-try")), sender, result);
}

/**
 * Sends a request, and returns the response together with an equivalent curl command.
 *
 * @param {Endpoint} endpoint
 * @param {FormData} data
 */
async function send({ method, path, parameters = [] }, data) {
  /** @type {Record<Parameter["in"], Record<string, string>>} */
  const values = { path: {}, query: {}, header: {} };
  for (const parameter of parameters) {
    values[parameter.in][parameter.name] = String(data.get(parameter.name));
  }
  const filled = path.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(values.path[name]));
  const url = new URL(withQuery(`.${filled}`, values.query), location.href).href;
  const options = { method, headers: values.header, body: data.get("body")?.toString() };

  const { response, text } = await exchange(url, options, currentToken());
  const isJson = response.headers.get("Content-Type")?.includes("json");
  const headers = [...response.headers].map(([name, value]) => `${name}: ${value}`);
  return [
    h("h3", {}, t("docs-response"), " ", statusBadge(response.status)),
    text && codeBlock(isJson ? JSON.stringify(JSON.parse(text), null, 2) : text),
    h("details", {}, h("summary", {}, t("docs-headers")), codeBlock(headers.join("\n"))),
    h("details", {}, h("summary", {}, "curl"), codeBlock(curlCommand(url, options))),
  ];
}

/**
 * The command refers to `$TOKEN`, so that it can be shared.
 *
 * @param {string} url
 * @param {{ method: string, headers: Record<string, string>, body?: string }} options
 */
function curlCommand(url, { method, headers, body }) {
  const lines = [
    `curl -X ${method} ${shellWord(url)}`,
    currentToken() && '-H "Authorization: Bearer $TOKEN"',
    ...Object.entries(headers).map(([name, value]) => `-H ${shellWord(`${name}: ${value}`)}`),
    body && `-H 'Content-Type: application/json' --data-raw ${shellWord(body)}`,
  ];
  return lines.filter(Boolean).join(" \\\n  ");
}

/** @param {string} text */
function shellWord(text) {
  return `'${text.replaceAll("'", "'\\''")}'`;
}
