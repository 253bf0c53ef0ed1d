// The list of records: rows that open, further pages, searches that continue automatically, and live records.
// `data-way` marks the link or button of the next page. It is followed at once if its value is live, search or empty.
"use strict";

const LIVE_ROWS_MAX = 500;
const SEARCH_ROWS = 200; // A search pauses when it has found so many more.
const FOLLOW_MS = 700;

let following = null;

async function more(link) {
  let { way } = link.dataset;
  const body = $("#records tbody");
  const until = body.rows.length + SEARCH_ROWS;
  following?.abort();
  const { signal } = (following = new AbortController());
  while (link) {
    if (way) showStop(true);
    if (way === "live") await pause(FOLLOW_MS);
    if (signal.aborted) return;
    // New rows would push away the record that the user is reading.
    if (way === "live" && (document.hidden || $(".opened", body))) continue;
    const page = await pageAt(link.form?.action ?? link.href, signal, link.form).catch(() => null);
    if (signal.aborted) return;
    if (page && $("#more", page)) {
      addRows(body, $$("#records tbody tr", page), way === "live");
      link = renewMore($("#more", page));
      way = link?.dataset.way;
      if (!way || (way === "search" && body.rows.length >= until)) break;
    } else {
      // The link keeps the position, so Live misses nothing while a broker or the console restarts.
      // Only a deleted topic stops it.
      $("#more [role=alert]")?.remove();
      $("#more").append(Object.assign(problem(page ? problemIn(page) : NO_ANSWER), { role: "alert" }));
      if (way !== "live" || page?.querySelector("[data-status='404']")) break;
    }
  }
  showStop(false);
}

function addRows(body, rows, isLive) {
  if (isLive) body.prepend(...rows.reverse());
  else body.append(...rows);
  // The note below the oldest record stays, because it is about the records before that one.
  const excess = isLive && $$(":scope > tr:not(.gap, .opened)", body)[LIVE_ROWS_MAX];
  while (excess?.isConnected) body.lastElementChild.remove();
}

// Returns the link to the next page. The button Stop stays the same element, so that no click on it is lost.
function renewMore(newer) {
  const stop = $("#stop");
  const hadFocus = document.activeElement === $("#more [data-way]");
  const link = $("[data-way]", newer);
  for (const each of [...$("#more").children]) if (each !== stop) each.remove();
  $("#more").append(...newer.children);
  if (hadFocus) link?.focus({ preventScroll: true });
  return link;
}

function showStop(isRunning) {
  const link = $("#more [data-way]");
  const hadFocus = document.activeElement === (isRunning ? link : $("#stop"));
  if (link) link.hidden = isRunning;
  if (!isRunning) $("#stop")?.remove();
  else if (!$("#stop")) {
    $("#more").prepend(Object.assign(document.createElement("button"), { id: "stop", textContent: "Stop" }));
  }
  if (hadFocus) (isRunning ? $("#stop") : link)?.focus({ preventScroll: true });
}

async function toggle(row) {
  if (row.nextElementSibling?.matches(".opened")) return row.nextElementSibling.remove();
  const opened = Object.assign(document.createElement("tr"), { className: "opened" });
  const cell = Object.assign(opened.insertCell(), { colSpan: row.cells.length, textContent: "…" });
  row.after(opened);
  const page = await pageAt($("a", row).href).catch(() => null);
  cell.replaceChildren((page && $("#record", page)) ?? problem(page ? problemIn(page) : NO_ANSWER));
  $("#record", cell)?.removeAttribute("id"); // Several may be open.
}

document.addEventListener("click", (event) => {
  const { target } = event;
  if (event.ctrlKey || event.metaKey || event.shiftKey || event.button) return;
  const row = target.closest("#records > tbody > tr:not(.opened, .gap)");
  if (target.matches(".fold")) {
    target.ariaExpanded = target.ariaExpanded === "false";
  } else if (target.matches("#stop")) {
    following.abort();
    showStop(false);
  } else if (target.matches("#more [data-way]")) {
    event.preventDefault();
    more(target);
  } else if (row && getSelection().isCollapsed) {
    event.preventDefault();
    toggle(row);
  }
});

// The browser remembers the columns of each topic. Those in a URL come first.

const COLUMN_FIELDS = ["columns", "size"];
const columnsKey = () => `barnabas-columns ${$(".cluster").title} ${location.pathname}`;

function rememberColumns({ target }) {
  const chosen = [...new FormData(target)].filter(([name, value]) => COLUMN_FIELDS.includes(name) && value);
  if (chosen.length) localStorage.setItem(columnsKey(), new URLSearchParams(chosen));
  else localStorage.removeItem(columnsKey());
}

// Returns whether the page is being replaced.
function restoreColumns() {
  const remembered = $("#reading") && localStorage.getItem(columnsKey());
  const query = new URLSearchParams(location.search);
  if (!remembered || COLUMN_FIELDS.some((name) => query.has(name))) return false;
  location.replace(`?${new URLSearchParams([...query, ...new URLSearchParams(remembered)])}`);
  return true;
}

$("#reading")?.addEventListener("submit", rememberColumns);
if (!restoreColumns() && $("#more [data-way]")?.dataset.way) more($("#more [data-way]"));
