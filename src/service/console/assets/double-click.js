// Makes a double click on a button or a link count once. The first click often replaces what is under
// the pointer, so the second would resume a sale that was just paused, or confirm an unread dialog.

const DOUBLE_CLICK_MS = 500;
const DOUBLE_CLICK_PX = 8;

export function ignoreRepeatedClicks() {
  /** @type {MouseEvent | undefined} The last click that was not ignored. */
  let first;
  // A click that loaded this page, such as the one that switches the language, was on a control.
  let wasOnControl = true;

  /** @param {MouseEvent} click */
  function onClick(click) {
    // The keyboard and scripts cause clicks without a count.
    if (click.detail === 0) {
      return;
    }
    if (wasOnControl && repeats(click, first)) {
      click.preventDefault();
      click.stopPropagation();
      return;
    }
    first = click;
    wasOnControl = click.target instanceof Element && click.target.closest("button, a") !== null;
  }

  /** @param {KeyboardEvent} press */
  function onKeyDown(press) {
    if (press.repeat && press.key === "Enter" && press.target instanceof HTMLButtonElement) {
      press.preventDefault();
    }
  }

  window.addEventListener("click", onClick, { capture: true });
  window.addEventListener("keydown", onKeyDown, { capture: true });
}

/**
 * Not every browser counts the taps on a touch screen, so their time and place are compared too.
 *
 * @param {MouseEvent} click
 * @param {MouseEvent | undefined} first
 */
function repeats(click, first) {
  if (click.detail > 1) {
    return true;
  }
  return (
    first !== undefined &&
    click.timeStamp - first.timeStamp < DOUBLE_CLICK_MS &&
    Math.hypot(click.clientX - first.clientX, click.clientY - first.clientY) < DOUBLE_CLICK_PX
  );
}
