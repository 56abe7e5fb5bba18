// Adds table sorting, and expands collapsed sections for printing. The page works without it.

const collator = new Intl.Collator(document.documentElement.lang, { numeric: true });

/**
 * Returns the text of a cell with each number as an integer of thousandths, because the collator ends
 * a number at a comma or a decimal point.
 *
 * @param {HTMLTableCellElement} cell
 * @returns {string}
 */
function sortKey(cell) {
  return cell.textContent.replace(/\d+(?:,\d{3})*(?:\.\d+)?/g, (number) =>
    String(Math.round(Number(number.replaceAll(",", "")) * 1000)),
  );
}

/**
 * Compares two cells by their numeric value if both have one, and otherwise by their text.
 * Missing values sort last in either direction.
 *
 * @param {HTMLTableCellElement} a
 * @param {HTMLTableCellElement} b
 * @param {1 | -1} direction
 * @returns {number}
 */
function compareCells(a, b, direction) {
  const missing = Number(a.matches(".missing")) - Number(b.matches(".missing"));
  if (missing !== 0) {
    return missing;
  }
  if (a.dataset.value && b.dataset.value) {
    return direction * (Number(a.dataset.value) - Number(b.dataset.value));
  }
  return direction * collator.compare(sortKey(a), sortKey(b));
}

/**
 * Sorts a table by one column, or reverses the order if it is already sorted by that column.
 *
 * @param {HTMLTableElement} table
 * @param {HTMLTableCellElement} heading
 * @returns {void}
 */
function sortBy(table, heading) {
  const direction = heading.getAttribute("aria-sort") === "ascending" ? -1 : 1;
  table.querySelector("[aria-sort]")?.removeAttribute("aria-sort");
  heading.setAttribute("aria-sort", direction === 1 ? "ascending" : "descending");

  const column = heading.cellIndex;
  const rows = [...table.tBodies[0].rows];
  rows.sort((a, b) => compareCells(a.cells[column], b.cells[column], direction));
  table.tBodies[0].append(...rows);
}

/**
 * Turns each column heading into a button that sorts the table.
 *
 * @param {HTMLTableElement} table
 * @returns {void}
 */
function makeSortable(table) {
  for (const heading of table.tHead?.rows[0].cells ?? []) {
    if (heading.textContent) {
      const button = document.createElement("button");
      button.append(...heading.childNodes);
      button.addEventListener("click", () => sortBy(table, heading));
      heading.append(button);
    }
  }
}

/**
 * Expands the collapsed sections until printing has finished.
 *
 * @returns {void}
 */
function expandForPrinting() {
  for (const details of document.querySelectorAll("details:not([open])")) {
    details.setAttribute("open", "");
    window.addEventListener("afterprint", () => details.removeAttribute("open"), { once: true });
  }
}

document.querySelectorAll("table").forEach(makeSortable);
window.addEventListener("beforeprint", expandForPrinting);
