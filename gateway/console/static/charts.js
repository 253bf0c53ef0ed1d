// Charts show the values under the pointer.
"use strict";

const NEAR_PIXELS = 1.5;
const MARGIN_PIXELS = 10;
const momentsOf = new WeakMap();

let pointer = null;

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

// A list's filter changes the URL after the links were made.
document.addEventListener("click", ({ target }) => {
  if (!target.matches("[data-range]")) return;
  const address = new URL(location.href);
  address.searchParams.set("range", target.dataset.range);
  target.href = address;
});
