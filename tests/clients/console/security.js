// Tests the Security page: ACLs, users and quotas.

import assert from "node:assert/strict";

export async function security({ check, waitForText, ottla, HOSTILE, CONSOLE }) {
  await check("access is checked, and an ACL is created and deleted", "#/security", async (page) => {
    const form = page.getByRole("region", { name: "Check access" });
    await form.getByLabel("User", { exact: true }).fill(HOSTILE);
    await form.getByLabel("Operation").selectOption("WRITE");
    await form.getByLabel("Resource name", { exact: true }).fill("orders");
    await form.getByRole("button", { name: "Check" }).click();
    await waitForText(page, "no ACL allows it");
    await page.getByRole("button", { name: "Create an ACL to allow this" }).click();
    await waitForText(page, `an ACL matches: ALLOW User:${HOSTILE} WRITE on Topic orders`);
    const aclRow = page.getByRole("row").filter({ hasText: HOSTILE });
    await aclRow.getByRole("button").click();
    await aclRow.getByRole("button", { name: "Confirm: delete" }).click();
    await waitForText(page, "No ACLs are defined");
  });
  await check("a user is created and deleted", "#/security/users", async (page) => {
    await page.getByLabel("Username").fill(HOSTILE);
    await page.getByRole("button", { name: "Generate password" }).click();
    const password = await page.getByLabel("Password").inputValue();
    assert.match(password, /^[A-Za-z2-9]{24}$/);
    await page.getByRole("button", { name: "Save" }).click();
    await waitForText(page, `The password for ${HOSTILE} was saved`);
    const body = await (await fetch(`${CONSOLE}/api/users`)).text();
    assert(body.includes("SCRAM-SHA-512") && !body.includes(password), body);
    const user = page.getByRole("row").filter({ hasText: HOSTILE });
    await user.getByRole("button").click();
    await user.getByRole("button", { name: "Confirm: delete" }).click();
    await waitForText(page, "No users are defined");
  });
  await check("quotas", "#/security/quotas", async (page) => {
    await page.getByLabel("User").fill("bob");
    await page.getByLabel("Produce rate").fill("1000000");
    await page.getByRole("button", { name: "Save" }).click();
    await waitForText(page, "producer_byte_rate: 1,000,000");
    const [quota] = JSON.parse(ottla(["quota", "list", "-o", "json"]));
    assert.deepEqual(quota, { entity: { user: "bob" }, limits: { producer_byte_rate: 1_000_000 } });
    await page.getByRole("button", { name: "Delete this quota" }).click();
    await page.getByRole("button", { name: "Confirm: delete" }).click();
    await waitForText(page, "No quotas are defined");
  });
}
