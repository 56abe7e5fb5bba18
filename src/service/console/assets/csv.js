// Writes CSV files (RFC 4180) that a spreadsheet opens without changing or evaluating their text.

import { h } from "./dom.js";

/** Without this mark, Excel reads a file in the system's legacy encoding instead of UTF-8. */
const BYTE_ORDER_MARK = "\uFEFF";
/** Chinese and Japanese editions of Excel also accept the full-width signs. */
const FORMULA = /^\s*[=+\-@＝＋－＠]/;
const DOWNLOAD_MS = 60_000;

/** @typedef {string | number | undefined} Cell */

/**
 * Saves rows as a file. An undefined cell stays empty.
 *
 * @param {string} fileName
 * @param {Cell[][]} rows
 */
export function downloadCsv(fileName, rows) {
  const lines = rows.map((row) => `${row.map(encode).join(",")}\r\n`);
  const file = new Blob([BYTE_ORDER_MARK, ...lines], { type: "text/csv;charset=utf-8" });
  const href = URL.createObjectURL(file);
  h("a", { href, download: fileName }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}

/** @param {Cell} cell */
function encode(cell) {
  if (typeof cell !== "string") {
    return String(cell ?? "");
  }
  const text = FORMULA.test(cell) ? `'${cell}` : cell;
  return `"${text.replaceAll('"', '""')}"`;
}
