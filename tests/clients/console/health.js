// Tests the Health and Brokers pages, and keyboard navigation.

import assert from "node:assert/strict";

/** The heading for a working broker. Warnings are accepted because the test machine's disk may be nearly full. */
export const HEALTHY = /Cluster is healthy|Cluster has warnings/;

export async function health({ check, waitForText }) {
  await check("health", "#/", async (page) => {
    await waitForText(page, HEALTHY);
  });
  await check("health in dark mode, on a phone", "#/", (page) => waitForText(page, /^Online$/), { scheme: "dark", width: 390 });
  await check("broker configuration", "#/brokers", async (page) => {
    await page.getByRole("link", { name: /^Broker \d/ }).click();
    await page.getByLabel("Filter by name or description").fill("message.max.bytes");
    await page.getByRole("row", { name: /^message\.max\.bytes.*20000000.* Static/ }).waitFor();
  });
  await check("a broker config is edited for all brokers, and reset", "#/brokers/1", async (page) => {
    await page.getByLabel("Filter by name or description").fill("log.cleaner.backoff.ms");
    await page.getByRole("button", { name: "Edit log.cleaner.backoff.ms" }).click();
    await page.getByLabel("log.cleaner.backoff.ms", { exact: true }).fill("12345");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByRole("row", { name: /12345.*Dynamic \(cluster\)/ }).getByRole("button").click();
    await page.getByRole("button", { name: "Reset to default" }).click();
    await page.getByRole("row", { name: /^log.cleaner.backoff.ms.*Default$/ }).getByRole("button").click();
  });
  await check("reassignments show their progress and an estimate", "#/topics", async (page) => {
    let remainingBytes = 3 * 1024 ** 3;
    await page.route("**/api/reassignments", (route) => route.fulfill({ json: { partitions: 7, remaining_bytes: remainingBytes, stale: false } }));
    await page.getByRole("link", { name: "Health" }).click();
    await waitForText(page, /Reassigning 7 partitions\. 3\.0 GiB left to copy\.$/);
    remainingBytes = 1024 ** 3;
    await waitForText(page, /1\.0 GiB left to copy, about 1 min to go/);
  });
  await check("a 401 response is not retried", "#/topics", async (page) => {
    let requestCount = 0;
    await page.route("**/api/cluster", (route) => {
      requestCount += 1;
      return route.fulfill({ status: 401, body: "a name and a password are needed\n" });
    });
    await page.clock.install();
    await page.getByRole("link", { name: "Health" }).click();
    await waitForText(page, "Access denied");
    await waitForText(page, "a name and a password are needed");
    await page.clock.runFor(60_000);
    assert.equal(requestCount, 1);
  }, { expected: ["Failed to load resource: the server responded with a status of 401 (Unauthorized)"] });
  await check("all pages by keyboard", "#/", async (page) => {
    await waitForText(page, HEALTHY);
    await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    assert.equal(await page.evaluate(() => document.activeElement?.id), "page", "the first link skips the navigation");
    const links = page.getByRole("navigation", { name: "Pages" }).getByRole("link");
    for (const name of (await links.allTextContents()).slice(1)) {
      await links.filter({ hasText: new RegExp(`^${name}$`) }).focus();
      await page.keyboard.press("Enter");
      await page.locator("nav a[aria-current]").getByText(name, { exact: true }).waitFor();
      await page.waitForFunction(() => document.activeElement?.id === "page");
      assert.equal(await page.getByRole("heading", { level: 1 }).count(), 1, `${name} has a heading`);
    }
  });
}
