// The frame around every page: navigation, sign-in, alarms and the state of the connection.

import { isProblem, poll, request, withQuery } from "./api.js";
import { toasts } from "./dialog.js";
import { docsPage } from "./docs.js";
import { fill, h, patch } from "./dom.js";
import { ignoreRepeatedClicks } from "./double-click.js";
import { field, form, submitButton, tokenInput } from "./form.js";
import { onSignOutElsewhere, signOut, storedToken, storeToken } from "./session.js";
import { formatTime, language, switchLanguage, t } from "./text.js";
import { badge, button, errorNotice, idLink, notice, pageHeader, spinner } from "./widgets.js";

/** `benches/speed/console.rs` replays the requests at this interval. */
const POLL_INTERVAL_MS = 1000;

const navigation = h("nav");
const connection = h("span", { role: "status" });
const session = h("span");
const notices = h("div", { role: "alert" });
const content = h("div");
const main = h("main", { tabindex: -1 }, notices, content);

/** @type {Page[]} */
let pages = [];
let visit = new AbortController();

/**
 * Starts the console. The first page is its home.
 *
 * @param {Page[]} all
 */
export function start(all) {
  pages = all;
  document.documentElement.lang = language;
  const logo = h("img", { src: "console/icon.svg", alt: "", width: 24, height: 24 });
  const header = h(
    "header",
    {},
    h("button", { class: "skip", onclick: () => main.focus() }, t("skip-navigation")),
    h("a", { class: "brand", href: "./#/" }, logo, "flashlock"),
    navigation,
    h(
      "div",
      { class: "buttons" },
      connection,
      button(t("other-language"), switchLanguage, "quiet"),
      session,
    ),
  );
  fill(document.body, header, main, toasts);
  discardOnLeaving();
  ignoreRepeatedClicks();

  if (location.pathname.endsWith("/docs")) {
    showNavigation("docs");
    fill(content, docsPage());
    return;
  }
  window.addEventListener("hashchange", () => {
    showRoute();
    main.focus({ preventScroll: true });
  });
  showRoute();
}

/**
 * A page can hold a token and private data, which must not outlast a sign-out. The back/forward cache
 * would preserve both, so a page is emptied when the user leaves it, and loaded again on return.
 */
function discardOnLeaving() {
  function discard() {
    leavePage();
    for (const input of document.querySelectorAll("input")) {
      input.value = "";
    }
    fill(document.body);
  }

  window.addEventListener("pagehide", discard);
  window.addEventListener("pageshow", ({ persisted }) => {
    if (persisted) {
      location.reload();
    }
  });
  onSignOutElsewhere(() => {
    discard();
    location.reload();
  });
}

/** @param {string} current */
function showNavigation(current) {
  const names = [...pages.filter((page) => !page.parent).map((page) => page.name), "docs"];
  const links = names.map((name) => {
    const href = name === "docs" ? "docs" : `./#/${name}`;
    return h("a", { href, "aria-current": name === current && "page" }, t(`page-${name}`));
  });
  patch(navigation, links);
  document.title = `${t(`page-${current}`)} · flashlock`;
}

/** @returns {Route} */
function currentRoute() {
  const [path, query] = location.hash.split("?");
  const [, name, id = ""] = path.split("/");
  return { name: name || pages[0].name, id, query: new URLSearchParams(query) };
}

function leavePage() {
  visit.abort();
  visit = new AbortController();
  document.querySelector("dialog")?.close();
  content.classList.remove("stale");
  fill(notices);
}

function showRoute() {
  leavePage();
  const route = currentRoute();
  const page = pages.find(({ name }) => name === route.name);
  showNavigation(page?.parent ?? page?.name ?? pages[0].name);
  if (page) {
    fill(content, spinner());
    watch(page, route, visit.signal);
  } else {
    showNotFound();
  }
}

/**
 * Polls the overview, renders the page with the first one, and updates it with each.
 *
 * @param {Page} page
 * @param {Route} route
 * @param {AbortSignal} signal
 */
function watch(page, route, signal) {
  const path = withQuery("v1/overview", page.selection?.(route) ?? {});
  const refresh = () => read({ "Cache-Control": "no-cache" });
  /** @type {View | undefined} */
  let view;
  /** @type {string | undefined} */
  let readAt;

  /** @param {Record<string, string>} [headers] */
  async function read(headers) {
    try {
      /** @type {Overview} */
      const overview = await request("GET", path, { headers });
      if (signal.aborted || isOutdated(overview, readAt)) {
        return;
      }
      readAt = overview.read_at;
      showHealth(overview);
      if (!view) {
        view = page.render({ ...route, overview, signal, refresh });
        fill(content, view.content);
      }
      view.update?.(overview);
    } catch (error) {
      if (!signal.aborted) {
        showFailure(error, readAt);
      }
    }
  }
  poll(() => (view ? read() : refresh()), POLL_INTERVAL_MS, signal);
}

/**
 * Behind a load balancer, another process's cache can be slightly older than what is shown. A much
 * earlier time means instead that the database's clock was set back.
 *
 * @param {Overview} overview
 * @param {string | undefined} shownAt
 */
function isOutdated(overview, shownAt = overview.read_at) {
  const lagMs = Date.parse(shownAt) - Date.parse(overview.read_at);
  return lagMs > 0 && lagMs < 5 * POLL_INTERVAL_MS;
}

/** @param {Overview} overview */
function showHealth({ alarms, servers }) {
  content.classList.remove("stale");
  patch(connection, badge("good", t("connection-live")));
  patch(session, storedToken() && button(t("sign-out"), endSession, "quiet"));
  patch(
    notices,
    Object.entries(alarms).map(([id, alarm]) =>
      // The nil id stands for no single activity.
      notice("bad", [t("alarm"), " ", /[^0-]/.test(id) && idLink("activity", id)], alarm),
    ),
    Object.entries(servers).map(([server, warning]) => notice("warning", server, warning)),
  );
}

/**
 * @param {unknown} error
 * @param {string | undefined} readAt The time of the data on the page, if there is any.
 */
function showFailure(error, readAt) {
  if (isProblem(error, "unauthorized")) {
    showSignIn(storedToken() && t("token-wrong"));
  } else if (isProblem(error, "forbidden")) {
    showSignIn(t("token-not-operator"));
  } else if (isProblem(error, "not-found", "invalid-request")) {
    showNotFound();
  } else {
    const state = isProblem(error, "disconnected") ? t("connection-lost") : t("connection-error");
    const remedy = readAt ? t("retrying-stale", { time: formatTime(readAt) }) : t("retrying");
    patch(connection, badge("bad", state));
    patch(notices, errorNotice(error, remedy));
    content.classList.add("stale");
  }
}

function showNotFound() {
  leavePage();
  fill(connection);
  fill(content, pageHeader(t("not-found"), t("not-found-hint")));
}

function endSession() {
  signOut();
  showSignIn();
}

/** @param {string} [rejection] Why the previous token was not accepted. */
function showSignIn(rejection) {
  leavePage();
  storeToken("");
  fill(connection);
  fill(session);

  const token = tokenInput();
  token.required = true;
  const fields = [
    field(t("operator-token"), token, t("token-hint")),
    rejection && h("div", { role: "alert" }, notice("bad", rejection)),
  ];
  const signIn = form(fields, submitButton(t("sign-in")), () => {
    storeToken(token.value.trim());
    showRoute();
  });
  fill(
    content,
    h("div", { class: "card sign-in" }, pageHeader(t("sign-in"), t("sign-in-hint")), signIn),
  );
  token.focus();
}
