// Tests record debugging: decode errors, the JSON viewer, large values, links, copying and resending.

import assert from "node:assert/strict";

/** Spaces in a string, a number that a double cannot hold, and a right-to-left override. */
const DOCUMENT = '{"note":"two  spaces",   "id":12345678901234567890,"file":"a\u202egpj.exe","items":[{"sku":"x"},{"sku":"<b>y</b>"}]}';
const LARGE = `${"x".repeat(300_000)}the end`;

export async function records({ check, waitForText, ottla, CONSOLE, REGISTRY }) {
  async function post(url, body) {
    const response = await fetch(url, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
    assert(response.ok, await response.clone().text());
    return response.json();
  }
  const produce = (record) => post(`${CONSOLE}/api/topics/dead-letters/messages`, record);
  /** The key, value and headers of a record, in hex. */
  async function stored(topic, offset) {
    const { key, value, headers } = await (await fetch(`${CONSOLE}/api/topics/${topic}/messages?partition=0&offset=${offset}&as=hex&format=jsonl`)).json();
    return { key: key?.hex, value: value?.hex, headers: headers.map(({ name, value }) => [name, value?.hex]) };
  }
  const clipboard = async (page) => {
    await waitForText(page, "Copied");
    return page.evaluate(() => navigator.clipboard.readText());
  };

  for (const name of ["dead-letters", "replayed"]) ottla(["topic", "create", name, "--partitions", "1"]);
  const amount = { name: "amount", type: { type: "bytes", logicalType: "decimal", precision: 8, scale: 2 } };
  const { id } = await post(`${REGISTRY}/subjects/payments-value/versions`, { schema: JSON.stringify({ type: "record", name: "Payment", fields: [amount] }) });
  const frame = `00${id.toString(16).padStart(8, "0")}`;
  const headers = [{ name: "raw", value: "00ff", encoding: "hex" }, { name: "none", value: null }, { name: "raw", value: "a\r\nb" }];
  await produce({ key: "document", value: DOCUMENT });
  await produce({ key: "large", value: LARGE });
  await produce({ key: "unknown schema", value: "000000270f02", value_encoding: "hex" });
  await produce({ key: "ff00", key_encoding: "hex", value: `${frame}0407c6`, value_encoding: "hex", headers });
  await produce({ key: "", value: null });

  await check("JSON is highlighted, foldable and exact", "#/topics/dead-letters?contains=document", async (page) => {
    const escaped = DOCUMENT.replace("\u202e", "\\u202e");
    assert.equal(await page.locator("summary code").innerText(), escaped);
    await page.locator("summary code").click();
    const viewer = page.locator(".viewer");
    assert.equal(await viewer.locator(".json-number").textContent(), "12345678901234567890");
    assert.match(await viewer.locator("pre").innerText(), /^{\n {2}"note": "two {2}spaces",\n.*"<b>y<\/b>"/s);
    assert(!(await page.locator("main").textContent()).includes("\u202e"));
    await viewer.getByRole("button", { name: "2 items" }).click();
    assert.doesNotMatch(await viewer.locator("pre").innerText(), /sku/);
    await viewer.getByRole("button", { name: "Raw" }).click();
    assert.equal(await viewer.locator("pre").innerText(), escaped);
    await viewer.getByRole("button", { name: "Copy" }).click();
    assert.equal(await clipboard(page), DOCUMENT);
    await viewer.getByRole("button", { name: "Raw" }).click();
  }, { scheme: "dark" });
  await check("a large value is loaded on demand", "#/topics/dead-letters?contains=large", async (page) => {
    await page.getByRole("button", { name: "Copy value" }).click();
    assert.equal(await clipboard(page), LARGE);
    await page.locator("summary code").click();
    await page.getByRole("button", { name: "Load all 300 kB" }).click();
    await page.getByRole("button", { name: "Show more" }).click();
    assert.equal(await page.locator(".viewer pre").textContent(), LARGE);
  });
  await check("the reason why a value cannot be decoded", "#/topics/dead-letters", (page) => waitForText(page, /Cannot decode: .*9999/));
  await check("a filter compares Avro decimals", "#/topics/dead-letters?filter=$.amount > 10", (page) => waitForText(page, '{"amount":19.90}'));
  await check("a link to a record, on a phone", "#/topics/dead-letters", async (page) => {
    await page.getByRole("link", { name: "3", exact: true }).click();
    await page.getByRole("button", { name: "Copy link" }).click();
    assert.equal(await clipboard(page), `${CONSOLE}/#/topics/dead-letters/records/0/3`);
    await page.reload();
    await page.getByRole("region", { name: "Value" }).getByText('"amount": 19.90').waitFor();
    await page.getByRole("region", { name: "Headers" }).getByText("00 ff").waitFor();
  }, { width: 390 });
  await check("a link to a record that does not exist", "#/topics/dead-letters/records/0/99", (page) => waitForText(page, "has no record at offset 99"));

  async function resend(page, edit) {
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Topic").fill("replayed");
    assert(!(await dialog.getByLabel("Value", { exact: true }).inputValue()).includes("\u202e"));
    if (edit) await dialog.getByLabel("Value", { exact: true }).fill(edit);
    await dialog.getByRole("button", { name: "Produce", exact: true }).click();
    return stored("replayed", /offset (\d+)/.exec(await dialog.getByText("Produced to replayed").textContent())[1]);
  }
  await check("resending keeps every byte", "#/topics/dead-letters?from=oldest", async (page) => {
    for (const offset of [0, 1, 2, 3, 4]) {
      await page.getByRole("button", { name: "Resend" }).nth(offset).click();
      assert.deepEqual(await resend(page), await stored("dead-letters", offset));
      await page.getByRole("button", { name: "Close" }).click();
    }
  });
  await check("an edited value is encoded with the record's schema, on a phone", "#/topics/dead-letters/records/0/3", async (page) => {
    await page.getByRole("button", { name: "Edit and resend" }).click();
    assert.deepEqual(await resend(page, '{"amount":0.01}'), { ...(await stored("dead-letters", 3)), value: `${frame}0201` });
  }, { width: 390 });
}
