// The keyboard. The dialog `keys` in base.html lists it.
"use strict";

let isAfterG = false;

function moveBy(step) {
  const links = $$("main tbody > tr:not(.opened, .gap)").map((row) => $("a", row)).filter((each) => each?.offsetParent);
  const at = links.findIndex((each) => each.closest("tr").contains(document.activeElement));
  links[Math.max(0, Math.min(at + step, links.length - 1))]?.focus();
}

function inField({ key, target }) {
  if (key === "Escape") return () => target.blur();
  if (key === "ArrowDown" && target.form?.matches("[data-filter]")) return () => moveBy(1);
}

function onPage({ key }, wasAfterG) {
  const place = wasAfterG && $(`[data-go="${CSS.escape(key)}"]`);
  const element = $(`[data-key="${CSS.escape(key)}"]`);
  if (place) return () => place.click();
  if (element) return () => (element.select ? (element.focus(), element.select()) : element.click());
  if (key === "g") return () => (isAfterG = true);
  if (key === "j" || key === "k") return () => moveBy(key === "j" ? 1 : -1);
  if (key === "Escape" && $("#stop")) return () => $("#stop").click();
}

document.addEventListener("keydown", (event) => {
  const wasAfterG = isAfterG;
  isAfterG = false;
  if (event.ctrlKey || event.metaKey || event.altKey || $("dialog[open]")) return;
  const action = event.target.matches("input, select, textarea") ? inField(event) : onPage(event, wasAfterG);
  if (action) {
    event.preventDefault();
    action();
  }
});
