// Tests record search, live tail, produce, CLI commands and export.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";

const BAD_REQUEST = "Failed to load resource: the server responded with a status of 400 (Bad Request)";

export async function messages({ check, waitForText, ottla, HOSTILE, CONSOLE, OTTLA }) {
  const submitSearch = (page) => page.getByRole("button", { name: "Search", exact: true }).click();

  await check("records", "#/topics/orders", async (page) => {
    await page.getByLabel("Start from").selectOption("offset");
    await page.getByLabel("Offset", { exact: true }).fill("-1");
    await page.getByLabel("Start from").selectOption("oldest");
    await submitSearch(page);
    await waitForText(page, "truncated, 10,000,000 bytes in total");
    for (const bytes of ["ff fe 41", "00 00 00 2a", "\\x1b[m"]) await waitForText(page, bytes);
    await waitForText(page, '{"id":7}');
    await page.getByLabel("Contains text").fill("onerror");
    await submitSearch(page);
    await waitForText(page, /^1 found/);
    assert.equal(await page.locator("td code").first().textContent(), HOSTILE);
  });
  await check("a filter over many records", "#/topics/many", async (page) => {
    const filter = page.getByLabel("Filter expression");
    await filter.fill("$.id = 17");
    await submitSearch(page);
    await waitForText(page, /Search failed.*expected ==, !=, <, <=, >, >= or contains.* 6/);
    await filter.fill("$.id == 100017 && key == 'k17'");
    await submitSearch(page);
    await waitForText(page, "1 found, 1,000,000 scanned");
    assert.equal(await page.locator("tbody tr").count(), 1);
  }, { expected: [BAD_REQUEST] });
  await check("live tail, on a phone", "#/topics/orders", async (page) => {
    await page.getByLabel("Start from").selectOption("now");
    await submitSearch(page);
    await waitForText(page, "0 found, 0 scanned (live)");
    ottla(["produce", "orders"], "just now\n");
    await waitForText(page, "just now");
    await page.getByRole("button", { name: "Stop" }).click();
    await waitForText(page, "(stopped)");
    const { x, width } = await page.getByText("just now").boundingBox();
    assert(x + width <= 390, "the value is visible without scrolling sideways");
  }, { width: 390, scheme: "dark" });
  await check("__consumer_offsets records are decoded", "#/topics/__consumer_offsets", async (page) => {
    await page.getByLabel("Contains text").fill('"topic":"orders"');
    await submitSearch(page);
    await waitForText(page, "OffsetCommit");
  });
  await check("produce defaults to the topic's schema", "#/topics/orders", async (page) => {
    await page.getByRole("button", { name: "Produce record" }).click();
    const dialog = page.getByRole("dialog");
    const produce = () => dialog.getByRole("button", { name: "Produce", exact: true }).click();
    await dialog.getByLabel("Key", { exact: true }).fill("by hand");
    await dialog.getByLabel("Partition").fill("1");
    assert.equal(await dialog.getByLabel("Value format").locator(":checked").textContent(), "orders-value v1 (AVRO)");
    await dialog.getByLabel("Value", { exact: true }).fill('{"id": "x"}');
    await dialog.getByRole("button", { name: "Add header" }).click();
    await dialog.getByLabel("Header name").fill("trace");
    await dialog.getByLabel("Header value", { exact: true }).fill("4711");
    await produce();
    await dialog.getByRole("status").getByText(/value .*schema 1/).waitFor();
    await dialog.getByLabel("Value", { exact: true }).fill('{"id": 8}');
    await produce();
    await waitForText(page, "Produced to orders, partition 1");
    await dialog.getByRole("button", { name: "Close" }).click();
    await page.getByLabel("Filter expression").fill("$.id == 8 && headers.trace == 4711");
    await submitSearch(page);
    await waitForText(page, /^1 found/);
    await waitForText(page, "AVRO, schema ID 1");
  }, { expected: [BAD_REQUEST] });
  await check("a search is kept in the URL", "#/topics/orders", async (page) => {
    await page.getByLabel("Start from").selectOption("oldest");
    await page.getByLabel("Contains text").fill(HOSTILE);
    await submitSearch(page);
    await waitForText(page, /^1 found/);
    await page.reload();
    await waitForText(page, /^1 found/);
    assert.equal(await page.getByLabel("Contains text").inputValue(), HOSTILE);
    assert.equal(await page.getByLabel("Start from").inputValue(), "oldest");
    await page.goBack();
    await waitForText(page, /^50 found/);
    assert.equal(await page.getByLabel("Contains text").inputValue(), "");
  });

  /** Runs the command that the page offers. It has to exit by itself. */
  async function runCommand(page, suffix = "") {
    await page.getByRole("button", { name: "CLI command" }).click();
    const script = (await page.getByRole("dialog").locator("pre").first().textContent()).replace(/^ottla/gm, OTTLA);
    return String(execFileSync("bash", ["-ec", script + suffix], { timeout: 60_000 }));
  }
  await check("the CLI command quotes the search", `#/topics/orders?from=oldest&contains=${encodeURIComponent("'; touch hacked; '\u0007")}`, async (page) => {
    await waitForText(page, /^0 found, [\d,]+ scanned$/);
    assert.match(await runCommand(page, "; ls hacked 2>&1 || true"), /No such file/);
  });
  const views = [
    ["many", ""], ["many", "filter=key contains 'k49'"], ["many", "from=oldest"], ["many", "from=oldest&contains=k49&limit=120"],
    ["many", "from=1000&partition=1"], ["many", "partition=2"], ["orders", "since_ms=1&contains=hello"],
  ];
  for (const [topic, search] of views) {
    await check(`the CLI command prints the records of ${topic}?${search}`, `#/topics/${topic}?${search}`, async (page) => {
      await waitForText(page, /^[1-9]\d* found, [\d,]+ scanned( \(limit reached\))?$/);
      const shown = await page.locator("tr.record > td:nth-child(3) a").evaluateAll((links) => links.map((link) => link.hash.split("/records/")[1]));
      // Neither a newer record nor an edit that was not submitted belongs to the view.
      ottla(["produce", topic, "--key-separator", ":"], "k49:hello\n");
      await page.getByLabel("Contains text").fill("not submitted");
      const printed = (await runCommand(page)).trim().split("\n").map((line) => JSON.parse(line)).map(({ partition, offset }) => `${partition}/${offset}`);
      assert.deepEqual(printed.sort(), shown.sort());
    });
  }
  await check("a timestamp in nanoseconds", "#/topics/orders", async (page) => {
    const formatted = await page.evaluate(async () => (await import("./console/dom.js")).utcTime(1.8e18));
    assert.equal(formatted, "1,800,000,000,000,000,000 ms");
  });

  const load = async (query) => (await fetch(`${CONSOLE}/api/topics/${query}`)).text();
  ottla(["topic", "create", "sheet", "--partitions", "1"]);
  ottla(["produce", "sheet"], '=HYPERLINK("http://x")\nplain\n');
  await check("downloads", "#/topics/sheet", async (page) => {
    const started = page.waitForEvent("download");
    await page.getByRole("link", { name: "CSV" }).click();
    assert.equal((await started).suggestedFilename(), "sheet.csv");
    const csv = await load("sheet/messages?from=oldest&format=csv");
    assert(csv.includes(`"'=HYPERLINK(""http://x"")"`) && csv.includes('"plain"'), csv);
    assert.equal((await load("many/messages?from=oldest&format=jsonl&limit=30000")).split("\n").length, 30_001);
  });
  ottla(["topic", "create", "customers", "--partitions", "1"]);
  const key = "customer-0000-4711-8150";
  ottla(["produce", "customers", "--key-separator", "|"], String.raw`${key}|{"name": "M\u00fcller \ud83d\ude00", "path": "a\\u00fc\u0022\u202e", "note": "${"long ".repeat(40)}"}`);
  await check("escaped letters are searched and shown decoded, and a key stays on one line", "#/topics/customers?contains=Müller", async (page) => {
    await waitForText(page, String.raw`"Müller 😀", "path": "a\\u00fc\u0022\u202e"`);
    assert.equal(await page.getByText(key).evaluate((code) => code.getClientRects().length), 1);
  });
  ottla(["topic", "delete", "customers"]);
}
