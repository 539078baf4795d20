// Tests the topic pages: listing, creation, configuration, partitions and deletion.

import assert from "node:assert/strict";

const BAD_REQUEST = "Failed to load resource: the server responded with a status of 400 (Bad Request)";

export async function topics({ check, waitForText, ottla, HOSTILE }) {
  ottla(["topic", "create", "constructor"]);
  await check("topics", "#/topics", async (page) => {
    const row = page.getByRole("row", { name: /^orders/ });
    await row.getByTitle(`Group with the highest lag: ${HOSTILE}`).waitFor();
    assert.equal(await page.getByRole("row", { name: /^constructor/ }).locator("td").last().textContent(), "–", "the topic name does not resolve to Object.prototype.constructor");
    ottla(["produce", "orders"], "one more\n".repeat(2000));
    await row.locator("svg").first().waitFor();
    await page.getByRole("button", { name: "Size" }).click();
    assert.equal(await page.getByRole("columnheader", { name: /Size/ }).getAttribute("aria-sort"), "descending");
    await page.getByLabel("Show internal topics").check();
    await page.getByRole("link", { name: "__consumer_offsets" }).waitFor();
    await page.getByLabel("Filter by name").fill("ORD");
    await waitForText(page, "1 to 1 of 1");
    await page.getByRole("link", { name: "orders" }).click();
    await page.getByRole("heading", { name: "orders" }).waitFor();
  });
  await check("the Create topic dialog, on a phone", "#/topics", async (page) => {
    await page.getByRole("button", { name: "Create topic" }).click();
    await waitForText(page, "Cleanup policy");
  }, { width: 390 });
  await check("a topic is created, altered and deleted", "#/topics", async (page) => {
    const dialog = page.getByRole("dialog");
    await page.getByRole("button", { name: "Create topic" }).click();
    await dialog.getByLabel("Name", { exact: true }).fill("made here");
    await dialog.getByLabel("Partitions", { exact: true }).fill("2");
    await dialog.getByLabel("Retention time (hours)").fill("1.5");
    await dialog.getByLabel("Other configs").fill("compression.type=zstd");
    await dialog.getByRole("button", { name: "Create" }).click();
    await waitForText(page, "other than ASCII alphanumerics");
    await dialog.getByLabel("Name", { exact: true }).fill("made-here");
    await dialog.getByRole("button", { name: "Create" }).click();
    await page.getByRole("heading", { name: "made-here" }).waitFor();
    await page.getByRole("link", { name: "Configuration" }).click();
    await waitForText(page, "5400000");
    await page.getByRole("button", { name: "Edit retention.ms" }).click();
    await page.getByLabel("retention.ms", { exact: true }).fill("soon");
    await page.getByRole("button", { name: "Save" }).click();
    await waitForText(page, /retention\.ms/);
    await page.getByRole("button", { name: "Reset" }).click();
    await waitForText(page, "retention.ms was reset to its default");
    assert.equal(await page.locator(":focus").getAttribute("aria-label"), "Edit retention.ms", "focus returns to the Edit button");
    await page.getByRole("link", { name: "Partitions" }).click();
    await page.getByText("Add partitions").click();
    await page.getByLabel("New partition count").fill("4");
    await page.getByRole("button", { name: "Add" }).click();
    await waitForText(page, "1 to 4 of 4");
    await page.getByText("Change the replication factor").click();
    await page.getByRole("button", { name: "Change" }).click();
    await waitForText(page, "The topic already has this replication factor.");
    await page.getByLabel("New replication factor").fill("3");
    await page.getByRole("button", { name: "Change" }).click();
    await waitForText(page, /needs 3 brokers, but only 1/);
    await page.getByRole("link", { name: "Configuration" }).click();
    await page.getByText("Delete topic").click();
    const deleteForm = page.getByRole("group").filter({ hasText: "Delete topic" });
    const remove = deleteForm.getByRole("button", { name: "Delete", exact: true });
    assert(await remove.isDisabled());
    await deleteForm.getByLabel("Type the name to confirm").fill("made-here");
    await remove.click();
    await page.getByRole("heading", { name: "Topics" }).waitFor();
    assert.equal(await page.getByRole("link", { name: "made-here" }).count(), 0);
  }, { expected: [BAD_REQUEST, BAD_REQUEST, BAD_REQUEST] });
  ottla(["topic", "create", "purged", "--partitions", "1"]);
  ottla(["produce", "purged"], "a\nb\nc\n");
  await check("records are deleted", "#/topics/purged/settings", async (page) => {
    await page.getByText("Delete records").click();
    const purge = page.getByRole("group").filter({ hasText: "Delete records" });
    await purge.getByLabel("Partition").selectOption("0");
    await page.getByLabel("Before offset").fill("2");
    await purge.getByLabel("Type the name to confirm").fill("purged");
    await purge.getByRole("button", { name: "Delete", exact: true }).click();
    await waitForText(page, "New start offset: 2 (partition 0)");
    assert.equal(String(ottla(["consume", "purged", "--from-beginning", "-n", "1"])), "c\n");
  });
}
