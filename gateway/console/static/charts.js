// Charts show the values under the pointer.
"use strict";

const NEAR_PIXELS = 1.5;
const momentsOf = new WeakMap();

let pointer = null;

// A day has several points in each pixel. The highest of them is the one that the user sees.
function findMoment(chart, box) {
  if (!momentsOf.has(chart)) momentsOf.set(chart, JSON.parse(chart.dataset.moments));
  const distance = ([x]) => Math.abs(box.left + (x * box.width) / 100 - pointer.x);
  const rank = (moment) => (distance(moment) <= NEAR_PIXELS ? moment[3] : -1);
  return momentsOf.get(chart).toSorted((one, other) => rank(other) - rank(one) || distance(one) - distance(other))[0];
}

function point() {
  for (const chart of document.querySelectorAll("[data-moments]")) {
    const box = chart.getBoundingClientRect();
    const isOver = pointer && pointer.x >= box.left && pointer.x <= box.right && pointer.y >= box.top && pointer.y <= box.bottom;
    const [x, ms, text] = (isOver && findMoment(chart, box)) || [];
    const tooltip = chart.parentNode.querySelector(".pointed");
    chart.querySelector(".rule").setAttribute("d", text ? `M${x},0V100` : "");
    tooltip.textContent = text ? `${shortTimeOf(new Date(ms))}\n${text}` : "";
    tooltip.classList.toggle("left", x > 50);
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
