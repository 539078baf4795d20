// Tests the schema pages: diffs, compatibility checks, registration and deletion.

import assert from "node:assert/strict";

const record = (...fields) => JSON.stringify({ type: "record", name: "Bill", fields: fields.map(([name, type]) => ({ name, type })) });

export async function schemas({ check, waitForText, REGISTRY }) {
  const register = (schema) => fetch(`${REGISTRY}/subjects/bills-value/versions`, {
    method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ schema }),
  });
  await register(record(["id", "int"], ["from", "string"]));
  await register(record(["id", "int"]));

  await check("schemas", "#/schemas", async (page) => {
    await page.getByLabel("Filter by name").fill("orders");
    assert.equal(await page.getByRole("link", { name: "bills-value" }).count(), 0);
    await page.getByRole("link", { name: "orders-value" }).click();
    await waitForText(page, "Version 1, schema ID 1, AVRO");
  });
  await check("the diff between two schema versions", "#/schemas/bills-value", async (page) => {
    await page.getByLabel("Compare with").selectOption("1");
    assert.deepEqual(await page.locator("del").allTextContents(), ['-     {"name": "id", "type": "int"},', '-     {"name": "from", "type": "string"}']);
    assert.deepEqual(await page.locator("ins").allTextContents(), ['+     {"name": "id", "type": "int"}']);
  }, { scheme: "dark", width: 390 });
  await check("a schema is checked and registered", "#/schemas/bills-value", async (page) => {
    await page.getByText("Register new version").click();
    const text = page.getByRole("textbox", { name: "Schema", exact: true });
    await text.fill(record(["id", "int"], ["to", "string"]));
    await page.getByRole("button", { name: "Check" }).click();
    await waitForText(page, "incompatible with version 2 (compatibility level BACKWARD)");
    await waitForText(page, "has no default value and is missing in the old schema");
    await text.fill(record(["id", "long"]));
    await page.getByRole("button", { name: "Check" }).click();
    await waitForText(page, "The schema is compatible");
    await page.getByRole("button", { name: "Register" }).click();
    await page.getByRole("link", { name: "View schema" }).click();
    await waitForText(page, "Version 3, schema ID");
  });
  await check("the compatibility level is set, and a version and the subject are deleted", "#/schemas/bills-value", async (page) => {
    await page.getByText("Compatibility and mode").click();
    await page.getByLabel("Compatibility level").selectOption("FULL");
    await page.getByRole("button", { name: "Save" }).first().click();
    await waitForText(page, "Compatibility level set to FULL");
    await page.getByText("Delete version").click();
    await page.getByRole("button", { name: "Delete", exact: true }).click();
    await page.locator("option", { hasText: "3 (soft-deleted)" }).first().waitFor({ state: "attached" });
    for (const state of ["Delete subject", "Delete subject permanently"]) {
      await page.getByText(state, { exact: true }).click();
      await page.getByLabel("Type the name to confirm").fill("bills-value");
      await page.getByRole("button", { name: "Delete", exact: true }).click();
      await page.getByRole("heading", { name: "Schemas" }).waitFor();
      if (state.endsWith("permanently")) break;
      await page.getByLabel("Show soft-deleted subjects").check();
      await page.getByRole("link", { name: "bills-value" }).click();
    }
    assert.equal(await page.getByRole("link", { name: "bills-value" }).count(), 0);
  });
}
