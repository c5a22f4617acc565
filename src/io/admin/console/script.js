"use strict";

// data-left is the time that remained when the page was rendered, in milliseconds.
let loaded = performance.now();

const inWords = (ms) => {
  if (ms <= 0) return "over";
  const s = Math.floor(ms / 1000);
  const [d, h, m] = [Math.floor(s / 86400), Math.floor(s / 3600) % 24, Math.floor(s / 60) % 60];
  if (d > 0) return `in ${d} d ${h} h`;
  if (h > 0) return `in ${h} h ${m} min`;
  return m > 0 ? `in ${m} min ${s % 60} s` : `in ${s} s`;
};

const countDown = () => {
  for (const element of document.querySelectorAll("[data-left]")) {
    element.textContent = inWords(Number(element.dataset.left) - (performance.now() - loaded));
  }
};

const show = (html) => {
  document.body = new DOMParser().parseFromString(html, "text/html").body;
  loaded = performance.now();
};

// Replacing the page would lose what the user has typed, selected or scrolled to.
const isInUse = () =>
  document.activeElement instanceof HTMLInputElement ||
  String(getSelection()) !== "" ||
  [...document.querySelectorAll("pre, .scroll")].some((element) => element.scrollTop > 0);

const refresh = async () => {
  const body = document.body;
  if (!body.dataset.refresh) return;
  if (!document.hidden && !isInUse()) {
    try {
      // location.href may contain a user and a password, which fetch refuses.
      const url = location.origin + location.pathname + location.search;
      const reply = await fetch(url, { signal: AbortSignal.timeout(15000) });
      // Repeating a refused login would only fill the audit log.
      if (reply.status === 401) delete body.dataset.refresh;
      if (!reply.ok) throw new Error(reply.statusText);
      const html = await reply.text();
      if (body.dataset.refresh && !isInUse()) show(html);
    } catch {
      body.querySelector("#stale").hidden = false;
    }
  }
  scheduleRefresh();
};

const scheduleRefresh = () => {
  if (document.body.dataset.refresh) setTimeout(refresh, 1000 * Number(document.body.dataset.refresh));
};

// A browser keeps a password until another one is accepted, so this replaces it with one that has no role.
const logOut = (event) => {
  if (event.target.id !== "logout") return;
  event.preventDefault();
  delete document.body.dataset.refresh;
  const url = location.origin + event.target.pathname;
  const request = new XMLHttpRequest();
  request.open("GET", url, true, "logged-out", "logged-out");
  request.onloadend = () => (request.status === 200 ? show(request.responseText) : location.assign(url));
  request.send();
};

document.addEventListener("click", logOut);
setInterval(countDown, 1000);
scheduleRefresh();
