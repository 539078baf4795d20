// Tests the landing page of a user who has permissions on one topic only.

import assert from "node:assert/strict";
import { spareAddress, startBroker } from "./extra_broker.js";

export async function landing({ check, waitForText }) {
  const http = spareAddress();
  const kill = await startBroker("secured", { listeners: `SASL_PLAINTEXT://${spareAddress()}`, "ottla.http.listener": http }, { OTTLA_USERS: "alice:alice-secret" });
  const origin = `http://${http}`;
  async function asAlice(method, path, body) {
    const headers = { "Content-Type": "application/json", Authorization: `Basic ${btoa("alice:alice-secret")}` };
    const response = await fetch(`${origin}/api/${path}`, { method, headers, body: JSON.stringify(body) });
    assert(response.ok, await response.text());
  }
  for (const name of ["orders", "salaries"]) await asAlice("POST", "topics", { name });
  await asAlice("POST", "topics/orders/messages", { value: "for bob" });
  await asAlice("PUT", "users/bob", { password: "bob-secret" });
  await asAlice("POST", "acls", { principal: "User:bob", operation: "READ", resource: "Topic", name: "orders" });

  await check("a user with only topic permissions lands on their topics", "#/", async (page) => {
    await page.getByRole("heading", { name: "Your topics" }).waitFor();
    await waitForText(page, "authenticated as User:bob");
    assert.deepEqual(await page.locator("tbody a").allTextContents(), ["orders"]);
    assert.equal(await page.getByRole("link", { name: "Brokers" }).count(), 0);
    await page.getByRole("link", { name: "orders" }).click();
    await waitForText(page, "for bob");
  }, { origin, httpCredentials: { username: "bob", password: "bob-secret" } });
  await kill();
}
