// The page that says whether all is well.

import assert from "node:assert/strict";

/** What the page says of a broker that works. The disk of the machine may be rather full all the same. */
export const WELL = /Cluster is healthy|Cluster has warnings/;

export async function health({ check, sees }) {
  await check("health", "#/", async (page) => {
    await sees(page, WELL);
  });
  await check("health in the dark, on a phone", "#/", (page) => sees(page, /^Online$/), { scheme: "dark", width: 390 });
  await check("broker configuration", "#/brokers", async (page) => {
    await page.getByRole("link", { name: /^Broker \d/ }).click();
    await page.getByLabel("Filter by name or description").fill("message.max.bytes");
    await page.getByRole("row", { name: /^message\.max\.bytes.*20000000 Static/ }).waitFor();
  });
  await check("who is not let in is asked once", "#/topics", async (page) => {
    let asked = 0;
    await page.route("**/api/cluster", (route) => {
      asked += 1;
      return route.fulfill({ status: 401, body: "a name and a password are needed\n" });
    });
    await page.clock.install();
    await page.getByRole("link", { name: "Health" }).click();
    await sees(page, "Access denied");
    await sees(page, "a name and a password are needed");
    await page.clock.runFor(60_000);
    assert.equal(asked, 1);
  }, { expected: ["Failed to load resource: the server responded with a status of 401 (Unauthorized)"] });
  await check("all pages by keyboard", "#/", async (page) => {
    await sees(page, WELL);
    await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    assert.equal(await page.evaluate(() => document.activeElement?.id), "page", "the first link leads past the menu");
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
