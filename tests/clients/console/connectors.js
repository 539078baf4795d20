// Tests the Kafka Connect page against a mock server. tests/clients/connect uses a real worker.

import assert from "node:assert/strict";
import { createServer } from "node:http";

export async function connectors({ check, waitForText, HOSTILE }) {
  const [host, port] = process.env.CONNECT.split(":");
  const worker_id = "worker:8083";
  const sink = {
    name: HOSTILE,
    type: "sink",
    connector: { state: "RUNNING", worker_id },
    tasks: [{ id: 0, state: "FAILED", worker_id, trace: "ConnectException: no such bucket" }],
  };
  const requests = [];
  const server = createServer((request, response) => {
    const { method, url } = request;
    if (method !== "GET" || !url.includes("expand=status")) requests.push(`${method} ${url}`);
    if (url.startsWith("/moved/")) {
      response.writeHead(302, { Location: `http://${process.env.CONNECT}/elsewhere` }).end();
    } else if (method === "GET") {
      response.end(JSON.stringify({ [HOSTILE]: { status: sink } }));
    } else if (url.includes("/tasks/")) {
      response.writeHead(409).end(JSON.stringify({ error_code: 409, message: "a rebalance is in process" }));
    } else {
      sink.connector.state = url.endsWith("/pause") ? "PAUSED" : "RUNNING";
      response.writeHead(202).end();
    }
  });
  await new Promise((done) => server.listen(port, host, done));
  await check("connectors", "#/connectors", async (page) => {
    await waitForText(page, "redirected to");
    await page.getByText("Stack trace").click();
    await waitForText(page, "no such bucket");
    await page.getByRole("button", { name: "Pause" }).click();
    await waitForText(page, "paused");
    await page.getByRole("button", { name: "Resume" }).click();
    await page.getByRole("button", { name: "Pause" }).waitFor();
    await page.getByRole("button", { name: "Restart task 0" }).click();
    await waitForText(page, "a rebalance is in process");
  }, { expected: ["Failed to load resource: the server responded with a status of 409 (Conflict)"] });
  server.close();
  server.closeAllConnections();
  const path = `/connectors/${encodeURIComponent(HOSTILE)}`;
  assert.deepEqual(requests, [`PUT ${path}/pause`, `PUT ${path}/resume`, `POST ${path}/tasks/0/restart`], "the broker sends no other requests and follows no redirects");
}
