// Keeps pages up to date. They work without it: it only follows links that a user could follow, and takes parts of
// the pages behind them. `records.js` and `keys.js` build on it.
"use strict";

const LIVE_MS = 2000;
const SLOW_LIVE_MS = 5000; // For pages that ask the brokers themselves.
const LATE_MS = 8000;
const AGAIN_MS = 10000;
const NO_ANSWER = "The console is not responding.";
const $ = (selector, within = document) => within.querySelector(selector);
const $$ = (selector, within = document) => [...within.querySelectorAll(selector)];
const pause = (ms) => new Promise((done) => setTimeout(done, ms));
const ROOT = $(".brand").pathname; // It is not "/" under a base path.

// With `form`, its fields are posted.
async function pageAt(address, signal, form) {
  const post = form && { method: "POST", body: new URLSearchParams(new FormData(form)) };
  const headers = { accept: "text/html", "x-charts-version": $("[data-charts-version]")?.dataset.chartsVersion ?? "" };
  const answer = await fetch(address, { signal, headers, ...post });
  if (answer.status === 401 || new URL(answer.url).pathname === `${ROOT}login`) location.reload(); // The login has ended.
  const text = await answer.text();
  const page = new DOMParser().parseFromString(text, "text/html");
  if (!$("main", page)) {
    const cause = answer.headers.get("content-type")?.startsWith("text/plain") ? text : NO_ANSWER;
    page.body.replaceChildren(Object.assign(problem(`${cause} (HTTP status ${answer.status})`), { role: "alert" }));
  }
  showTimes(page);
  return page;
}

const problemIn = (page) => $(".problem[role=alert], .refusal", page)?.textContent ?? NO_ANSWER;
const problem = (text) => Object.assign(document.createElement("p"), { className: "problem", textContent: text });

// Parts that change by themselves.

// Returns a function that focuses the same element in the part's newer content. Many rows can have the same link, so
// it counts the links that are alike. If the link itself has changed, it takes the element in the same place.
function rememberFocus(part) {
  const all = () => $$("a, button, summary, [tabindex]", part);
  const name = (each) => `${each.tagName} ${each.getAttribute("href") ?? each.ariaLabel ?? each.textContent}`;
  const focused = document.activeElement;
  const alike = () => all().filter((each) => name(each) === name(focused));
  const place = all().indexOf(focused);
  if (place < 0) return () => {};
  const placeAmongAlike = alike().indexOf(focused);
  return () => (alike()[placeAmongAlike] ?? all()[place])?.focus({ preventScroll: true });
}

const hasSelection = (part) => !getSelection().isCollapsed && part.contains(getSelection().anchorNode);

// Takes the newer content. Focus, open details and the scroll position stay, and selected text is left alone.
function renew(old, page) {
  const found = page.getElementById(old.id);
  if (!found || found.innerHTML === old.innerHTML || hasSelection(old)) return;
  const refocus = rememberFocus(old);
  const opened = new Map($$("summary", old).map((each) => [each.textContent, each.parentNode.open]));
  const scrolled = $(".wide", old)?.scrollLeft;
  old.replaceChildren(...found.childNodes);
  for (const each of $$("summary", old)) each.parentNode.open = opened.get(each.textContent) ?? each.parentNode.open;
  if (scrolled) $(".wide", old)?.scrollTo(scrolled, 0);
  refocus();
  labelAxes();
  point();
}

let isPressed = false; // A click is lost if its link is replaced between press and release.
addEventListener("pointerdown", () => (isPressed = true));
for (const kind of ["pointerup", "pointercancel", "click"]) addEventListener(kind, () => (isPressed = false));

let renewedAt = new Date();

function showStale(cause) {
  const text = `This page is out of date. It is from ${partsOf(renewedAt).slice(0, 2).join(" ")}. ${cause}`;
  if ($("#stale").textContent !== text) $("#stale").textContent = text; // A screen reader would repeat it.
  $("#stale").hidden = false;
}

async function keepLive() {
  while ($("[data-live]")) {
    await pause($("[data-live=slow]") ? SLOW_LIVE_MS : LIVE_MS);
    if (document.hidden) continue;
    const here = location.href;
    const late = setTimeout(showStale, LATE_MS, "The cluster or the console is slow to respond.");
    const page = await pageAt($("[data-live-from]")?.dataset.liveFrom ?? here).catch(() => null);
    clearTimeout(late);
    if (!page || !$("[data-live]", page)) showStale(page ? problemIn(page) : NO_ANSWER);
    else if (here === location.href && !isPressed) renewAll(page);
  }
}

function renewAll(page) {
  for (const each of $$("[data-live]")) renew(each, page);
  for (const each of $$("[data-load][data-version]")) expire(each, page);
  if (!$$("[data-live], [data-load]").some(hasSelection)) {
    renewedAt = new Date();
    $("#stale").hidden = true;
  } else if (new Date() - renewedAt > LATE_MS) showStale("It is paused while text is selected.");
}

// The rest of the page has changed in a way that this part may contradict. So it says that it is loading again.
function expire(element, page) {
  const { version, load } = page.getElementById(element.id).dataset;
  if (version === element.dataset.version) return;
  Object.assign(element.dataset, { version, load });
  renew(element, page);
  element.dispatchEvent(new Event("expired"));
}

// Fills a part that takes long, so that the page need not wait for it.
async function keepLoaded(element) {
  let wake = null;
  element.addEventListener("expired", () => wake?.());
  for (let isFirst = true; ; isFirst = false) {
    if (isFirst || !document.hidden) {
      const { version } = element.dataset;
      const page = await pageAt(element.dataset.load).catch(() => null);
      if (version !== element.dataset.version) continue;
      if (page?.getElementById(element.id)) renew(element, page);
      else element.replaceChildren(problem(page ? problemIn(page) : NO_ANSWER));
    }
    await new Promise((done) => setTimeout((wake = done), AGAIN_MS));
  }
}

// Forms.

// `data-when="from offset time"` shows an element while the field `from` has one of these values.
function showFields(form) {
  for (const each of $$("[data-when]", form)) {
    const [name, ...values] = each.dataset.when.split(" ");
    const { value } = form.elements.namedItem(name);
    each.hidden = values.length > 0 && !values.includes(value);
    for (const field of each.name ? [each] : $$("input", each)) field.disabled = each.hidden;
    if (each.dataset.hints) each.placeholder = JSON.parse(each.dataset.hints)[value] ?? "";
  }
}

// Keeps URLs short: no empty fields, and a zone only with a time.
function addressOf(form) {
  $$("[data-zone]", form).forEach(setZone);
  const fields = new FormData(form);
  const query = new URLSearchParams([...fields].filter(([, value]) => value)).toString();
  return (form.getAttribute("action") ?? location.pathname) + (query && `?${query}`);
}

let filtering = null;

async function filter(form) {
  filtering?.abort();
  filtering = new AbortController();
  history.replaceState(null, "", addressOf(form));
  const page = await pageAt(location.href, filtering.signal).catch(() => null);
  if (page) renew($("#list"), page);
}

document.addEventListener("input", ({ target }) => {
  if (target.form?.matches("[data-filter]")) filter(target.form);
  if (target.form && !target.closest("#preview")) $("#preview", target.form)?.remove(); // It showed the earlier input.
});

document.addEventListener("change", ({ target }) => {
  if (!target.form) return;
  showFields(target.form);
  const needed = $(`[name=at][data-when^="${CSS.escape(target.name)} "]:not([hidden])`, target.form);
  if (needed) {
    needed.value = "";
    needed.focus();
  } else if ("submit" in target.dataset) target.form.requestSubmit();
});

document.addEventListener("submit", (event) => {
  if (event.target.method !== "get") return;
  event.preventDefault();
  location.assign(addressOf(event.target));
});

// Buttons.

async function copy(button) {
  const from = button.dataset.copy;
  const text = from ? await (await fetch(from)).text() : $("pre", button.closest("[data-copied]")).textContent;
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Browsers give that API only to pages with TLS, and to localhost.
    const put = (event) => (event.clipboardData.setData("text/plain", text), event.preventDefault());
    document.addEventListener("copy", put, { once: true });
    const isCopied = document.execCommand("copy");
    document.removeEventListener("copy", put);
    if (!isCopied) return void (button.textContent = "Copy failed");
  }
  button.textContent = "Copied";
  await pause(2000);
  button.textContent = "Copy";
}

function switchTheme() {
  const usual = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const theme = (document.documentElement.dataset.theme ?? usual) === "dark" ? "light" : "dark";
  document.documentElement.dataset.theme = theme;
  // A user who switches back follows the system again.
  document.cookie = `barnabas-theme=${theme}; path=${ROOT.slice(0, -1) || "/"}; samesite=lax; max-age=${theme === usual ? 0 : 31536000}`;
}

document.addEventListener("click", ({ target }) => {
  if (target.matches("[data-copy]")) copy(target);
  else if (target.matches("[data-theme-switch]")) switchTheme();
  else if (target.closest("[data-zone-switch]")) switchZone();
  else if (target.matches("[data-keys]")) $("#keys").showModal();
});

// A preview is the response to a POST, which *Back* cannot show again. This makes it return to the form instead.
if ($("form[method=post] [name=form-id]")) history.replaceState(null, "", location.href);

addEventListener("pageshow", () => $$("form").forEach(showFields)); // The browser has put typed values back by then.
$$("form").forEach(showFields);
$$("[data-load]").forEach(keepLoaded);
keepLive();
