// The components that display data, including its loading, empty and error states.

import { Problem, request, withQuery } from "./api.js";
import { fill, h } from "./dom.js";
import { formatTime, t } from "./text.js";

const PAGE_SIZE = "25";

/**
 * @param {Content} title
 * @param {Content} subtitle
 * @param {Content[]} actions
 */
export function pageHeader(title, subtitle, ...actions) {
  return h(
    "div",
    { class: "page-header" },
    h("div", {}, h("h1", {}, title), h("p", { class: "muted" }, subtitle)),
    h("div", { class: "buttons" }, actions),
  );
}

/**
 * @param {Content} title
 * @param {Content[]} content
 */
export function card(title, ...content) {
  return h("section", { class: "card" }, title && h("h2", {}, title), content);
}

/**
 * @param {string} label
 * @param {() => void} onclick
 * @param {"primary" | "danger" | "quiet"} [kind]
 */
export function button(label, onclick, kind) {
  return h("button", { type: "button", class: kind, onclick }, label);
}

/**
 * @param {Tone} tone
 * @param {string} label
 */
export function badge(tone, label) {
  return h("span", { class: `badge ${tone}` }, label);
}

/**
 * @param {Tone} tone
 * @param {Content} title
 * @param {Content[]} content
 */
export function notice(tone, title, ...content) {
  return h("div", { class: `notice ${tone}` }, h("strong", {}, title), h("div", {}, content));
}

/**
 * @param {unknown} error
 * @param {Content} [remedy]
 */
export function errorNotice(error, remedy) {
  if (error instanceof Problem) {
    return notice("bad", error.title, error.message, remedy && h("p", {}, remedy));
  }
  console.error(error);
  return notice("bad", t("unexpected-error"), String(error));
}

/**
 * @param {string} title
 * @param {string} explanation
 */
export function emptyState(title, explanation) {
  return h("div", { class: "empty" }, h("strong", {}, title), h("p", {}, explanation));
}

export function spinner(label = t("loading")) {
  return h("div", { class: "empty loading", role: "status" }, label);
}

/**
 * Lists values with their labels.
 *
 * @param {"stats" | "facts" | "metrics"} layout
 * @param {Record<string, Content>} values
 */
export function definitions(layout, values) {
  const entries = Object.entries(values).map(([label, value]) =>
    h("div", {}, h("dt", {}, label), h("dd", {}, value)),
  );
  return h("dl", { class: layout }, entries);
}

/** @param {string} text */
export function codeBlock(text) {
  return h("pre", { tabindex: 0 }, text);
}

/**
 * Links to a page by the end of an id, because generated ids begin with a timestamp.
 *
 * @param {"activity" | "orders"} page
 * @param {string} id
 */
export function idLink(page, id) {
  const short = page === "orders" ? shortOrderId(id) : id.slice(-8);
  return h("a", { href: `#/${page}/${id}`, title: id, class: "id" }, short);
}

/**
 * Returns the start of the purchase's id, for which the database can search.
 *
 * @param {string} id
 */
export function shortOrderId(id) {
  return id.slice(id.indexOf(".") + 1).slice(0, 8);
}

/**
 * Builds a table. On a narrow screen, each row becomes a list of labelled values.
 *
 * @template Item
 * @param {Item[]} items
 * @param {Column<Item>[]} columns
 */
export function table(items, columns) {
  const headings = columns.map((column) =>
    h("th", { scope: "col", class: column.class }, column.heading),
  );
  const rows = items.map((item) => tableRow(item, columns));
  return h("table", {}, h("thead", {}, h("tr", {}, headings)), h("tbody", {}, rows));
}

/**
 * @template Item
 * @param {Item} item
 * @param {Column<Item>[]} columns
 */
function tableRow(item, columns) {
  const cells = columns.map((column) =>
    h("td", { class: column.class, "data-label": column.heading }, column.cell(item)),
  );
  return h("tr", {}, cells);
}

/**
 * Shows a spinner, and then the loaded content or an error with a button to retry.
 *
 * @param {(reload: () => Promise<void>) => Promise<Content>} load
 */
export function deferred(load) {
  const container = h("div", { tabindex: -1 }, spinner());
  async function reload() {
    const content = await load(reload).catch((error) =>
      h("div", { role: "alert" }, errorNotice(error, button(t("retry"), reload))),
    );
    // The focused button is about to be replaced.
    if (container.contains(document.activeElement)) {
      container.focus({ preventScroll: true });
    }
    fill(container, content);
  }
  reload();
  return container;
}

/**
 * States when data that does not update itself was read, next to a button that reads it again.
 *
 * @param {() => void} reload
 */
export function refreshControls(reload) {
  const time = formatTime(new Date().toISOString());
  return [h("small", {}, t("read-at", { time })), button(t("refresh"), reload)];
}

/**
 * Shows a paginated list of the API as a table.
 *
 * @template Item
 * @param {object} list
 * @param {string} list.path
 * @param {Record<string, string>} [list.query]
 * @param {(reload: () => void, items: Item[]) => Column<Item>[] | Promise<Column<Item>[]>} list.columns
 * @param {Content} list.empty
 */
export function pagedTable({ path, query, columns, empty }) {
  /** @type {string[]} The cursors that led to the current page. */
  let cursors = [];

  return deferred(async (reload) => {
    const trail = cursors;
    const url = withQuery(path, { ...query, limit: PAGE_SIZE, cursor: trail.at(-1) });
    /** @type {{ items: Item[], next?: string }} */
    const { items, next } = await request("GET", url);

    /** @param {string[]} target */
    function turnTo(target) {
      cursors = target;
      reload();
    }

    const nothing = trail.length > 0 ? emptyState(t("list-end"), "") : empty;
    return [
      items.length > 0 ? table(items, await columns(reload, items)) : nothing,
      h(
        "div",
        { class: "buttons footer" },
        refreshControls(reload),
        trail.length > 0 && button(t("previous-page"), () => turnTo(trail.slice(0, -1))),
        next && button(t("next-page"), () => turnTo([...trail, next])),
      ),
    ];
  });
}
