// Tests the Kafka Connect page against a mock server. tests/clients/connect uses a real worker.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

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
  const config = { "connection.password": "hunter2", "tasks.max": "1" };
  const server = createServer(async (request, response) => {
    const { method, url } = request;
    if (method !== "GET") requests.push(`${method} ${url} ${await text(request)}`.trim());
    else if (!/expand=status$|\/config$/.test(url)) requests.push(`${method} ${url}`);
    if (url.startsWith("/moved/")) {
      response.writeHead(302, { Location: `http://${process.env.CONNECT}/elsewhere` }).end();
    } else if (url.endsWith("/config")) {
      response.end(JSON.stringify(config));
    } else if (url === "/connectors") {
      response.writeHead(400).end(JSON.stringify({ error_code: 400, message: "no such connector class" }));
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
  await check("a connector is edited without seeing or losing its password", "#/connectors", async (page) => {
    await page.getByRole("button", { name: /^Edit/ }).click();
    const editor = page.getByLabel("Configuration (JSON)");
    const shown = JSON.parse(await editor.inputValue());
    assert.equal(shown["connection.password"], "[hidden]");
    await editor.fill(JSON.stringify({ ...shown, "tasks.max": "2" }));
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
  });
  await check("Connect's refusal of a new connector is shown", "#/connectors", async (page) => {
    await page.getByRole("button", { name: /^New connector/ }).click();
    await page.getByLabel("Name").fill("new");
    await page.getByLabel("Configuration (JSON)").fill('{"name": "x", "config": {"connector.class": "X"}}');
    await page.getByRole("button", { name: "Create" }).click();
    await waitForText(page, "no such connector class");
  }, { expected: ["Failed to load resource: the server responded with a status of 400 (Bad Request)"] });
  server.close();
  server.closeAllConnections();
  const path = `/connectors/${encodeURIComponent(HOSTILE)}`;
  assert.deepEqual(requests, [`PUT ${path}/pause`, `PUT ${path}/resume`, `POST ${path}/tasks/0/restart`,
    `PUT ${path}/config {"connection.password":"hunter2","tasks.max":"2"}`, 'POST /connectors {"config":{"connector.class":"X"},"name":"new"}'], "the broker sends no other requests and follows no redirects");
}
