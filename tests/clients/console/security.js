// Rules, users and quotas.

import assert from "node:assert/strict";

export async function security({ check, sees, ottla, HOSTILE, CONSOLE }) {
  await check("who may do what", "#/security", async (page) => {
    const question = page.getByRole("region", { name: "Check access" });
    await question.getByLabel("User", { exact: true }).fill(HOSTILE);
    await question.getByLabel("Operation").selectOption("WRITE");
    await question.getByLabel("Resource name", { exact: true }).fill("orders");
    await question.getByRole("button", { name: "Check" }).click();
    await sees(page, "no ACL allows it");
    await page.getByRole("button", { name: "Create an ACL to allow this" }).click();
    await sees(page, `an ACL matches: ALLOW User:${HOSTILE} WRITE on Topic orders`);
    const rule = page.getByRole("row").filter({ hasText: HOSTILE });
    await rule.getByRole("button").click();
    await rule.getByRole("button", { name: "Confirm: delete" }).click();
    await sees(page, "No ACLs are defined");
  });
  await check("a user comes and goes", "#/security/users", async (page) => {
    await page.getByLabel("Username").fill(HOSTILE);
    await page.getByRole("button", { name: "Generate password" }).click();
    const password = await page.getByLabel("Password").inputValue();
    assert.match(password, /^[A-Za-z2-9]{24}$/);
    await page.getByRole("button", { name: "Save" }).click();
    await sees(page, `The password for ${HOSTILE} was saved`);
    const told = await (await fetch(`${CONSOLE}/api/users`)).text();
    assert(told.includes("SCRAM-SHA-512") && !told.includes(password), told);
    const user = page.getByRole("row").filter({ hasText: HOSTILE });
    await user.getByRole("button").click();
    await user.getByRole("button", { name: "Confirm: delete" }).click();
    await sees(page, "No users are defined");
  });
  await check("quotas", "#/security/quotas", async (page) => {
    await page.getByLabel("User").fill("bob");
    await page.getByLabel("Produce rate").fill("1000000");
    await page.getByRole("button", { name: "Save" }).click();
    await sees(page, "producer_byte_rate: 1,000,000");
    const [quota] = JSON.parse(ottla(["quota", "list", "-o", "json"]));
    assert.deepEqual(quota, { entity: { user: "bob" }, limits: { producer_byte_rate: 1_000_000 } });
    await page.getByRole("button", { name: "Delete this quota" }).click();
    await page.getByRole("button", { name: "Confirm: delete" }).click();
    await sees(page, "No quotas are defined");
  });
}
