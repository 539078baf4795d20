// HTTP API client. Paths are relative, so the console works behind a path prefix.

import { el, utcTime } from "./dom.js";

/** A failed API request. */
export class ApiError extends Error {
  /**
   * @param {string} message
   * @param {boolean} [isForbidden] HTTP 401 or 403. A retry would repeat the browser's password prompt
   */
  constructor(message, isForbidden = false) {
    super(message);
    this.isForbidden = isForbidden;
  }
}

/**
 * @param {string} method
 * @param {string} path
 * @param {unknown} [body]
 * @param {AbortSignal} [signal]
 * @returns {Promise<Response>}
 */
async function request(method, path, body, signal) {
  path = escapeDots(path);
  if (/(^|\/)\.{1,2}(\/|\?|$)/.test(path)) throw new ApiError("Browsers cannot request a resource named . or .. (one or two dots). Use the ottla command instead.");
  const headers = body === undefined ? undefined : { "Content-Type": "application/json" };
  const text = body === undefined ? undefined : JSON.stringify(body);
  const response = await fetch(`api/${path}`, { method, headers, body: text, signal }).catch((error) => {
    throw signal?.aborted ? error : new ApiError("The broker is unreachable.");
  });
  if (response.ok) return response;
  const content = await response.text();
  let message = content;
  try {
    message = JSON.parse(content).message ?? content;
  } catch {
    // The body is plain text or a proxy's HTML error page.
    if (/^\s*</.test(content)) message = "";
  }
  throw new ApiError(message.trim() || `The request failed with HTTP ${response.status} ${response.statusText}.`, [401, 403].includes(response.status));
}

/**
 * Browsers normalize `.` and `..` out of paths, so these names go in the query string.
 * @param {string} path
 */
const escapeDots = (path) => path.replace(/^(\w+)\/(\.{1,2})(?=$|[/?])([^?]*)\??/, "$1/-$3?name=$2&");

/**
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export async function get(path, signal) {
  return (await request("GET", path, undefined, signal)).json();
}

/**
 * @param {string} method
 * @param {string} path
 * @param {unknown} [body]
 * @returns {Promise<any>}
 */
export async function mutate(method, path, body) {
  return (await request(method, path, body)).json();
}

/**
 * Streams a JSON Lines response.
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @param {unknown} [body] makes the request a POST
 * @returns {AsyncGenerator<any>}
 */
export async function* streamJson(path, signal, body) {
  const response = await request(body ? "POST" : "GET", path, body, signal);
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const parts = (rest + value).split("\n");
    rest = parts.pop() ?? "";
    for (const part of parts) if (part) yield JSON.parse(part);
  }
}

/**
 * Polls until `signal` aborts. After a failure, shows the age of the data and keeps polling.
 * @param {() => Promise<unknown>} load
 * @param {AbortSignal} signal
 * @param {number} intervalMs
 * @param {boolean} [isLoaded] skips the immediate first call
 */
export async function poll(load, signal, intervalMs, isLoaded = false) {
  const notice = el("p", { class: "notice warn stale", role: "status" });
  let updatedMs = Date.now();
  const loadOnce = () => load().then(() => {
    updatedMs = Date.now();
    notice.remove();
  }, (error) => {
    if (signal.aborted) return;
    notice.textContent = `Stale data: last updated at ${utcTime(updatedMs).slice(11, 19)} UTC. ${error instanceof Error ? error.message : error}`;
    document.querySelector("main h1")?.after(notice);
  });
  for (let isDue = !isLoaded; !signal.aborted; isDue = true) {
    const startMs = performance.now();
    if (isDue && document.visibilityState === "visible") await loadOnce();
    // Slow requests are polled less often.
    const waitMs = Math.max(intervalMs, 10 * (performance.now() - startMs));
    await new Promise((resolve) => setTimeout(resolve, waitMs));
  }
}

/** @param {string} name */
export const encode = (name) => encodeURIComponent(name);
