"use strict";

// data-left is the time that remained when the page was rendered, in milliseconds.
let loaded = performance.now();
let timer;
let isComposing = false;

const inWords = (ms) => {
  const s = Math.floor(ms / 1000);
  const [d, h, m] = [Math.floor(s / 86400), Math.floor(s / 3600) % 24, Math.floor(s / 60) % 60];
  if (d > 0) return `in ${d} d ${h} h`;
  if (h > 0) return `in ${h} h ${m} min`;
  return m > 0 ? `in ${m} min ${s % 60} s` : `in ${s} s`;
};

// Only the server can say that a deadline has passed, because a heartbeat may have moved it since.
const countDown = () => {
  const isStale = document.querySelector("#stale")?.hidden === false;
  for (const element of document.querySelectorAll("[data-left]")) {
    if (Number(element.dataset.left) <= 0) continue;
    const left = Number(element.dataset.left) - (performance.now() - loaded);
    element.textContent = left > 0 && !isStale ? inWords(left) : "unknown";
  }
};

const showNotice = (reason) => {
  const notice = document.querySelector("#stale");
  notice.textContent = `${reason} This page is out of date: it shows the state of ${notice.dataset.rendered} UTC.`;
  notice.hidden = false;
  countDown();
};

// Rows come and go, so a control is recognized by what it does, and not by its position.
const controlsByKey = () => {
  const counts = new Map();
  const keyed = [...document.querySelectorAll("a, input, button, pre, .scroll")].map((element) => {
    const kind = [element.tagName, element.getAttribute("href"), element.name].join(" ");
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
    return [`${kind} ${counts.get(kind)}`, element];
  });
  return new Map(keyed);
};

const stateOf = (element) => ({
  hasFocus: element === document.activeElement,
  scroll: [element.scrollLeft, element.scrollTop],
  typed: element.type === "text" ? element.value : undefined,
  caret: [element.selectionStart, element.selectionEnd, element.selectionDirection],
});

const restore = (element, { hasFocus, scroll, typed, caret }) => {
  if (typed !== undefined) element.value = typed;
  if (hasFocus) element.focus({ preventScroll: true });
  if (hasFocus && typed !== undefined) element.setSelectionRange(...caret);
  element.scrollTo(...scroll);
};

const show = (html) => {
  const states = new Map([...controlsByKey()].map(([key, element]) => [key, stateOf(element)]));
  const position = [scrollX, scrollY];
  document.body = new DOMParser().parseFromString(html, "text/html").body;
  loaded = performance.now();
  for (const [key, element] of controlsByKey()) if (states.has(key)) restore(element, states.get(key));
  scrollTo(...position);
};

// A selection in the page and an unfinished character cannot be carried over.
const isInUse = () =>
  isComposing || (String(getSelection()) !== "" && !(document.activeElement instanceof HTMLInputElement));

const refresh = async () => {
  const body = document.body;
  if (!body.dataset.refresh || document.hidden) return;
  try {
    // location.href may contain a user and a password, which fetch refuses.
    const url = location.origin + location.pathname + location.search;
    const reply = await fetch(url, { signal: AbortSignal.timeout(15000) });
    const html = await reply.text();
    if (body !== document.body || !body.dataset.refresh) return;
    if (reply.status === 401 || reply.status === 403) {
      // Repeating a refused login would only fill the audit log.
      delete body.dataset.refresh;
      showNotice("The server no longer accepts your login.");
    } else if (!reply.ok) showNotice(`The server has answered with status ${reply.status}.`);
    else if (isInUse()) showNotice("Refreshing is paused while text is selected.");
    else show(html);
  } catch {
    if (body.dataset.refresh) showNotice("The server is not responding.");
  }
  scheduleRefresh();
};

const scheduleRefresh = () => {
  clearTimeout(timer);
  if (document.body.dataset.refresh) timer = setTimeout(refresh, 1000 * Number(document.body.dataset.refresh));
};

// A hidden page does not refresh.
const catchUp = () => {
  if (document.hidden || !document.body.dataset.refresh) return;
  if (performance.now() - loaded < 1000 * Number(document.body.dataset.refresh)) return scheduleRefresh();
  showNotice("Refreshing.");
  refresh();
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
document.addEventListener("visibilitychange", catchUp);
document.addEventListener("compositionstart", () => (isComposing = true));
document.addEventListener("compositionend", () => (isComposing = false));
setInterval(countDown, 1000);
scheduleRefresh();
