// Tests the Client setup page.

import assert from "node:assert/strict";

export async function connect({ check, waitForText, BROKER }) {
  await check("client setup, at its former URL", "#/connect/java", async (page) => {
    await page.getByRole("heading", { name: "Client setup" }).waitFor();
    assert(page.url().endsWith("#/clients/java"), page.url());
    await page.getByRole("link", { name: "Dapr" }).click();
    await waitForText(page, `value: "${BROKER}"`);
    await page.getByRole("link", { name: "Python" }).click();
    // The previous tab has the same form, and stays until this one has loaded.
    await waitForText(page, 'producer.produce("orders"');
    await page.getByLabel("Topic").fill("clicks");
    await page.getByRole("button", { name: "Update example" }).click();
    await waitForText(page, 'producer.produce("clicks"');
    await page.getByRole("button", { name: "Copy" }).click();
    await waitForText(page, "Copied");
    assert.match(await page.evaluate(() => navigator.clipboard.readText()), /^from confluent_kafka import Producer/);
  });
}
