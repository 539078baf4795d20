// Asking the broker. Paths are relative, so that the console works behind a prefix.

import { make, moment } from "./dom.js";

/** What the broker refused, and why. */
export class Refusal extends Error {
  /**
   * @param {string} message
   * @param {boolean} [isForbidden] whether others may. To ask again would have the browser ask for a password again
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
async function send(method, path, body, signal) {
  path = sayable(path);
  if (/(^|\/)\.{1,2}(\/|\?|$)/.test(path)) throw new Refusal("Browsers cannot request a resource named . or .. (one or two dots). Use the ottla command instead.");
  const headers = body === undefined ? undefined : { "Content-Type": "application/json" };
  const text = body === undefined ? undefined : JSON.stringify(body);
  const response = await fetch(`api/${path}`, { method, headers, body: text, signal }).catch((error) => {
    throw signal?.aborted ? error : new Refusal("The broker is unreachable.");
  });
  if (response.ok) return response;
  const answer = await response.text();
  let message = answer;
  try {
    message = JSON.parse(answer).message ?? answer;
  } catch {
    // It is a sentence already, or the page of a proxy.
    if (/^\s*</.test(answer)) message = "";
  }
  throw new Refusal(message.trim() || `The request failed with HTTP ${response.status} ${response.statusText}.`, [401, 403].includes(response.status));
}

/**
 * Browsers take the names `.` and `..` out of paths. Then they stand behind the question mark.
 * @param {string} path
 */
const sayable = (path) => path.replace(/^(\w+)\/(\.{1,2})(?=$|[/?])([^?]*)\??/, "$1/-$3?name=$2&");

/**
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export async function get(path, signal) {
  return (await send("GET", path, undefined, signal)).json();
}

/**
 * @param {string} method
 * @param {string} path
 * @param {unknown} [body]
 * @returns {Promise<any>}
 */
export async function change(method, path, body) {
  return (await send(method, path, body)).json();
}

/**
 * Lines of JSON, as they come.
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<any>}
 */
export async function* lines(path, signal) {
  const response = await send("GET", path, undefined, signal);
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
 * Looks again and again until the page is left. One answer that fails is no reason to stop, but to say how old the page is.
 * @param {() => Promise<unknown>} look
 * @param {AbortSignal} signal
 * @param {number} intervalMs
 * @param {boolean} [hasLooked] whether the first look has been, so that the next one is due later
 */
export async function repeat(look, signal, intervalMs, hasLooked = false) {
  const silence = make("p", { class: "notice warn stale", role: "status" });
  let seenMs = Date.now();
  const lookOnce = () => look().then(() => {
    seenMs = Date.now();
    silence.remove();
  }, (error) => {
    if (signal.aborted) return;
    silence.textContent = `Stale data: last updated at ${moment(seenMs).slice(11, 19)} UTC. ${error instanceof Error ? error.message : error}`;
    document.querySelector("main h1")?.after(silence);
  });
  for (let isDue = !hasLooked; !signal.aborted; isDue = true) {
    const begun = performance.now();
    if (isDue && document.visibilityState === "visible") await lookOnce();
    // Where there is much to tell, it is asked less often.
    const waitMs = Math.max(intervalMs, 10 * (performance.now() - begun));
    await new Promise((resolve) => setTimeout(resolve, waitMs));
  }
}

/** @param {string} name */
export const encoded = (name) => encodeURIComponent(name);
