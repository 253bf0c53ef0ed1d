// Labels the time axes of charts, shows the values under the pointer, and zooms to a range that the user drags over.
"use strict";

const NEAR_PIXELS = 1.5;
const MARGIN_PIXELS = 10;
const LABEL_PIXELS = 52;
const DRAG_PIXELS_MIN = 8;
const TICKS_S = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, 86400, 172800];
const momentsOf = new WeakMap();

let pointer = null;
let drag = null; // The chart, and the x at which the pointer was pressed.

const spanOf = (chart) => [Number(chart.dataset.startMs), Number(chart.dataset.endMs)];
const zoneOffsetMs = (ms) => (isUtc ? 0 : new Date(ms).getTimezoneOffset() * 60000);

// Returns the times that are multiples of a step in the time zone that is shown.
function findTicks(startMs, endMs, stepMs) {
  const ticks = [];
  for (let local = Math.ceil((startMs - zoneOffsetMs(startMs)) / stepMs) * stepMs; ; local += stepMs) {
    const ms = local + zoneOffsetMs(local + zoneOffsetMs(local));
    if (ms > endMs) return ticks;
    if (ms >= startMs) ticks.push(ms);
  }
}

// Only the browser knows a chart's width and the user's time zone. Midnight is labelled with its date.
function labelAxes() {
  for (const chart of document.querySelectorAll("[data-moments]")) {
    const [startMs, endMs] = spanOf(chart);
    const axis = chart.closest(".frame").querySelector(".axis");
    const width = axis.clientWidth;
    if (!endMs || !width) continue;
    const pixelsPerS = (1000 * width) / (endMs - startMs);
    const stepS = TICKS_S.find((each) => each * pixelsPerS >= LABEL_PIXELS * (each < 60 ? 1.5 : 1));
    const round = stepS ? findTicks(startMs, endMs, stepS * 1000) : [];
    const isDays = endMs - startMs > 2 * 86400000;
    axis.replaceChildren();
    let freeFrom = -Infinity;
    for (const ms of round.length > 1 ? round : [startMs, endMs]) {
      const [, clock] = partsOf(new Date(ms));
      const label = axis.appendChild(document.createElement("span"));
      const hasSeconds = round.length > 1 ? stepS < 60 : endMs - startMs < 120000;
      const isDate = !hasSeconds && (clock === "00:00:00" || (isDays && round.length < 2));
      label.textContent = isDate ? dayOf(new Date(ms)) : clock.slice(0, hasSeconds ? 8 : 5);
      const middle = ((ms - startMs) / 1000) * pixelsPerS;
      const left = Math.max(round.length > 1 ? -MARGIN_PIXELS : 0, Math.min(middle - label.offsetWidth / 2, width - label.offsetWidth + MARGIN_PIXELS));
      label.style.left = `${left}px`;
      if (left < freeFrom) label.remove();
      else freeFrom = left + label.offsetWidth + 4;
    }
  }
}

// A day has several points in each pixel. The highest of them is the one that the user sees.
function findMoment(chart, box) {
  if (!momentsOf.has(chart)) momentsOf.set(chart, JSON.parse(chart.dataset.moments));
  const distance = ([x]) => Math.abs(box.left + (x * box.width) / 100 - pointer.x);
  const rank = (moment) => (distance(moment) <= NEAR_PIXELS ? moment[3] : -1);
  return momentsOf.get(chart).toSorted((one, other) => rank(other) - rank(one) || distance(one) - distance(other))[0];
}

function describeTime(ms, stepMs) {
  const [start, end] = [ms, ms + stepMs].map((each) => shortTimeOf(new Date(each)));
  return stepMs ? `${start} to ${end.split(", ").pop()}` : start;
}

function point() {
  for (const chart of document.querySelectorAll("[data-moments]")) {
    const box = chart.getBoundingClientRect();
    const isOver = pointer && pointer.x >= box.left && pointer.x <= box.right && pointer.y >= box.top && pointer.y <= box.bottom;
    const [x, ms, text] = (isOver && findMoment(chart, box)) || [];
    const tooltip = chart.parentNode.querySelector(".pointed");
    chart.querySelector(".rule").setAttribute("d", text ? `M${x},0V100` : "");
    tooltip.textContent = text ? `${describeTime(ms, Number(chart.dataset.stepMs))}\n${text}` : "";
    if (!text) continue;
    const left = (x * box.width) / 100 + (x > 50 ? -tooltip.offsetWidth - MARGIN_PIXELS : MARGIN_PIXELS);
    tooltip.style.left = `${Math.max(0, Math.min(left, box.width - tooltip.offsetWidth))}px`;
  }
}

for (const kind of ["pointermove", "pointerdown"]) {
  addEventListener(kind, (event) => {
    pointer = { x: event.clientX, y: event.clientY };
    point();
  });
}

function addressWithRange(range) {
  const address = new URL(location.href);
  if (range) address.searchParams.set("range", range);
  else address.searchParams.delete("range");
  return address;
}

// Returns both ends of the drag as shares of the chart's width, or null if it is only a click.
function findDragged(x) {
  const box = drag.chart.getBoundingClientRect();
  const ends = [Math.min(drag.x, x), Math.max(drag.x, x)].map((each) => Math.max(0, Math.min(1, (each - box.left) / box.width)));
  return (ends[1] - ends[0]) * box.width < DRAG_PIXELS_MIN ? null : ends;
}

function endDrag() {
  drag?.chart.querySelector(".selection").removeAttribute("d");
  drag = null;
}

// Live charts have no step and do not zoom, because their polls are gone after a few minutes.
addEventListener("pointerdown", ({ target, button, clientX }) => {
  const chart = target.closest?.("[data-moments]");
  drag = chart && button === 0 && Number(chart.dataset.stepMs) ? { chart, x: clientX } : null;
});

addEventListener("pointermove", ({ clientX }) => {
  if (!drag) return;
  const [left, right] = findDragged(clientX) ?? [0, 0];
  drag.chart.querySelector(".selection").setAttribute("d", `M${100 * left},0H${100 * right}V100H${100 * left}Z`);
});

addEventListener("pointerup", ({ clientX }) => {
  const ends = drag && findDragged(clientX);
  if (ends) {
    const [startMs, endMs] = spanOf(drag.chart);
    const stepMs = Number(drag.chart.dataset.stepMs);
    const [first, last] = ends.map((each) => (startMs + each * (endMs - startMs)) / stepMs);
    location.assign(addressWithRange(`${Math.floor(first) * stepMs}-${Math.ceil(last) * stepMs}`));
  }
  endDrag();
});

addEventListener("pointercancel", endDrag);
addEventListener("keydown", ({ key }) => key === "Escape" && endDrag());

// A list's filter changes the URL after the links were made.
document.addEventListener("click", ({ target }) => {
  if (target.matches("[data-range]")) target.href = addressWithRange(target.dataset.range);
});

addEventListener("resize", labelAxes);
labelAxes();
