// Translates messages, and formats numbers and times, in the user's language.

const STORAGE_KEY = "flashlock.language";
const preferred = localStorage.getItem(STORAGE_KEY) ?? navigator.language;

export const language = preferred.startsWith("zh") ? "zh" : "en";
/** The placeholder for a value that does not apply. */
export const MISSING = "–";

/** @type {Record<string, string | undefined>} */
const messages = await (await fetch(`console/${language}.json`)).json();
const numbers = new Intl.NumberFormat(language, { maximumFractionDigits: 3 });
const dates = new Intl.DateTimeFormat(language, { dateStyle: "medium" });
const times = new Intl.DateTimeFormat(language, {
  dateStyle: "medium",
  timeStyle: "medium",
  hourCycle: "h23",
});

export function switchLanguage() {
  localStorage.setItem(STORAGE_KEY, language === "en" ? "zh" : "en");
  location.reload();
}

/**
 * Returns a message with its arguments filled in.
 *
 * @param {string} key
 * @param {Record<string, string | number>} values
 */
export function t(key, values = {}) {
  const message = messages[key];
  if (message === undefined) {
    console.error(`The message ${key} is missing.`);
    return key;
  }
  return message.replace(/\{\$(\w+)\}/g, (_, name) => {
    const value = values[name];
    return typeof value === "number" ? formatNumber(value) : value;
  });
}

/**
 * Returns the translation of a text from the API, or the original if there is none.
 *
 * @param {string} key
 * @param {string} original
 */
export function translated(key, original) {
  return messages[key] ?? original;
}

/**
 * Joins sentences into a paragraph. Chinese has no spaces between them.
 *
 * @param {(string | false)[]} sentences
 */
export function paragraph(...sentences) {
  return sentences.filter(Boolean).join(language === "zh" ? "" : " ");
}

/** @param {number | null | undefined} value */
export function formatNumber(value) {
  return typeof value === "number" ? numbers.format(value) : MISSING;
}

/** @param {Value} value */
export function formatValue(value) {
  return typeof value === "number" ? formatNumber(value) : (value ?? MISSING);
}

/**
 * Formats an RFC 3339 time in the browser's time zone.
 *
 * @param {string | undefined} time
 */
export function formatTime(time) {
  return time ? times.format(new Date(time)) : MISSING;
}

/** @param {string} time An RFC 3339 time. */
export function formatDate(time) {
  return dates.format(new Date(time));
}
