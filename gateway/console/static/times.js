// Shows times in the browser's time zone or in UTC, and reads typed times in the same zone.
"use strict";

const UTC_KEY = "barnabas-utc";
const TYPED_TIME = /^(\d{4})-?(\d\d)-?(\d\d)(?:.(\d\d|\d(?=:))(?::?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?)?)?$/;

let isUtc = localStorage.getItem(UTC_KEY) !== null;

const two = (number) => String(number).padStart(2, "0");
const zoneName = () => (isUtc ? "UTC" : Intl.DateTimeFormat().resolvedOptions().timeZone);

// Returns the date, the time of day and the milliseconds, such as ["2026-01-31", "09:30:00", "000"].
function partsOf(when) {
  const shifted = new Date(when.getTime() - (isUtc ? 0 : when.getTimezoneOffset() * 60000));
  return Number.isNaN(shifted.getTime()) ? null : shifted.toISOString().split(/[T.Z]/);
}

const dayOf = (when) => new Date(partsOf(when)[0]).toLocaleDateString("en", { month: "short", day: "numeric", timeZone: "UTC" });

// For charts: "09:30", "Jan 31, 09:30" on another day, and with seconds between two minutes.
function shortTimeOf(when) {
  const [date, clock] = partsOf(when);
  return (date === partsOf(new Date())[0] ? "" : `${dayOf(when)}, `) + clock.replace(/:00$/, "");
}

function showTimes(within) {
  const [today] = partsOf(new Date());
  for (const time of within.querySelectorAll("time[data-ms]")) {
    const [date, clock, milliseconds] = partsOf(new Date(Number(time.dataset.ms))) ?? [];
    if (!date) continue;
    time.title = time.dateTime;
    if (time.closest(".charts")) time.textContent = shortTimeOf(new Date(Number(time.dataset.ms)));
    else time.textContent = (date === today ? "" : `${date} `) + clock + (time.closest("#records, .record") ? `.${milliseconds}` : "");
  }
  for (const each of within.querySelectorAll("[data-zone-name]")) each.textContent = zoneName();
}

// Returns a typed time without a zone in the form that `Date` reads, or null.
function isoOf(text) {
  const [, year, month, day, hour = "00", minute = "00", second = "00", fraction = ""] = TYPED_TIME.exec(text.trim()) ?? [];
  return year ? `${year}-${month}-${day}T${two(hour)}:${minute}:${second}.${fraction.padEnd(3, "0").slice(0, 3)}` : null;
}

function offsetText(minutes) {
  return `${minutes < 0 ? "-" : "+"}${two(Math.floor(Math.abs(minutes) / 60))}:${two(Math.abs(minutes) % 60)}`;
}

// A hidden field `data-zone="at"` holds the UTC offset of the time in the field `at`. It must be the offset on the
// typed day, which differs from today's across daylight saving time.
const typedField = (zone) => zone.form.elements.namedItem(zone.dataset.zone);

function setZone(zone) {
  const field = typedField(zone);
  if (field.disabled || !/^\s*(\d{4}-?[\dW]{2}|\d?\d:\d\d)/.test(field.value)) zone.value = "";
  else if (field.value !== zone.dataset.text || !zone.value) {
    const iso = isoOf(field.value);
    const minutes = iso && !isUtc ? Math.round((new Date(`${iso}Z`) - new Date(iso)) / 60000) : 0;
    zone.value = iso && !Number.isNaN(minutes) ? offsetText(minutes) : zoneName();
    zone.dataset.text = field.value;
  }
}

document.addEventListener("submit", ({ target }) => $$("[data-zone]", target).forEach(setZone));

// Rewrites a typed time for the zone that is shown, as after a switch or in a colleague's URL. The moment stays.
function showTypedTime(zone) {
  const field = typedField(zone);
  const iso = isoOf(field.value);
  const when = new Date(iso + (zone.value || "Z"));
  const isTime = field.name !== "at" || field.form.querySelector("option[value=time]:checked");
  if (iso && isTime && !Number.isNaN(when.getTime())) {
    const [date, clock, milliseconds] = partsOf(when);
    field.value = `${date} ${clock}.${milliseconds}`.replace(/(:00)?\.000$/, "");
    zone.value = offsetText(isUtc ? 0 : -when.getTimezoneOffset());
  }
  zone.dataset.text = field.value;
}

function switchZone() {
  const zones = document.querySelectorAll("[data-zone]");
  zones.forEach(setZone);
  isUtc = !isUtc;
  if (isUtc) localStorage.setItem(UTC_KEY, "1");
  else localStorage.removeItem(UTC_KEY);
  zones.forEach(showTypedTime);
  showTimes(document);
  labelAxes();
}

document.querySelectorAll("[data-zone]").forEach(showTypedTime);
showTimes(document);
