// Needs the server of TestIntegrationBrowserForms: the services front, shop and store in the namespace retail, an
// open incident of shop, and a receiver that fails. The tests share the server, and run in order.
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { expectAccessible, openPage, startBrowser, waitForData } from "./browser";
import { openIncident, selectAction } from "./incident-workflow";

const url = process.env.TRIFLOW_URL!;
const screenshots = process.env.TRIFLOW_SCREENSHOTS;

let browser: Browser;
let page: Page;
let errors: string[];
let incident: string;

beforeAll(async () => {
  browser = await startBrowser();
  ({ page, errors } = await openPage(browser, url));

  await openIncident(page, 90_000, "shop");
  incident = new URL(page.url()).pathname;
  page.setDefaultTimeout(30_000);
}, 120_000);

afterEach(() => expect(errors.splice(0)).toEqual([]));
afterAll(() => browser?.close());

const button = (name: string, within: Page | Locator = page) => within.getByRole("button", { name, exact: true });
const picker = (name: string) => page.getByRole("combobox", { name, exact: true });
const dialog = () => page.getByRole("dialog");
const isValid = (field: Locator) => field.evaluate((e: HTMLInputElement) => e.form!.checkValidity());

async function submit(label: string): Promise<void> {
  await button(label, dialog()).click();
  await dialog().waitFor({ state: "detached" });
}

/** Types a name, and closes the list of suggestions. */
async function enterName(label: string, text: string): Promise<void> {
  await picker(label).fill(text);
  await picker(label).press("Tab");
}

async function post(path: string, data: object): Promise<{ status: number; body: string }> {
  const response = await page.request.post(path, { data });
  return { status: response.status(), body: await response.text() };
}

/** Checks the page at the sizes of a laptop and a phone, in both themes. */
async function inspect(name: string): Promise<void> {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 844 });
    await expectAccessible(
      page,
      (theme) => screenshots && page.screenshot({ path: `${screenshots}/${name}-${width}-${theme}.png` }),
    );

    const overflowing = await page.evaluate(() =>
      [...document.querySelectorAll("html, dialog, .table-box, td")]
        .filter((e) => e.scrollWidth > e.clientWidth + 1)
        .map((e) => e.textContent),
    );

    expect(overflowing, `${name} at ${width} px`).toEqual([]);
  }
}

describe("no page says what is not so", () => {
  test("an incident says that its messages have not been delivered", async () => {
    await page.getByText(/Messages of this incident have not reached .*500/).waitFor();
    await inspect("incident");
  });

  test("a failure links to the failed spans", async () => {
    const links = await page
      .locator('a[href^="/traces?"]')
      .evaluateAll((all) => all.map((a) => (a as HTMLAnchorElement).href));

    await page.goto(links.find((link) => link.includes("shop"))!);
    await waitForData(page);

    expect(new URL(page.url()).searchParams.get("q")).toContain("status=error");
    expect(await page.getByRole("alert").count()).toBe(0);
  });

  test("an error is a sentence that says what to do", async () => {
    await page.goto("/incidents/missing");
    expect(await page.getByRole("alert").innerText()).toMatch(/^Incident "missing" not found\.\s+Check the link/);
  });

  test("an empty tenant gets the ports of this server", async () => {
    const { otlpHttpAddress } = await (
      await page.request.post("/triflow.gateway.v1.CallerService/GetCaller", { data: {} })
    ).json();

    expect(otlpHttpAddress).toMatch(/:[1-9]\d+$/);

    await page.goto("/?tenant=empty");
    await page.getByText(`http://${otlpHttpAddress}/v1/traces`).waitFor();

    // The browser logs that this tenant may not read the configuration.
    expect(errors.splice(0).filter((error) => !error.includes("403"))).toEqual([]);
  });

  test("alerts of two hosts differ, and show their state on a phone", async () => {
    const alert = (instance: string) => ({
      status: "firing",
      labels: { alertname: "DiskFull", severity: "critical", instance },
      startsAt: new Date().toISOString(),
      fingerprint: instance.replace("-", ""),
    });

    expect((await post("/api/v1/alerts", { version: "4", alerts: [alert("db-1"), alert("db-2")] })).status).toBe(200);
    await page.goto("/alerts");
    await page.getByText("db-2").first().waitFor();
    await inspect("alerts");

    await page.setViewportSize({ width: 390, height: 844 });
    expect(await page.getByRole("row").filter({ hasText: "db-1" }).first().innerText()).toContain("Firing");
    await page.setViewportSize({ width: 1280, height: 844 });
  });
});

describe("a name that is shown can be typed back", () => {
  test.each(["shop (retail)", "SHOP"])("the filter %s finds the incident", async (name) => {
    await page.goto("/incidents");
    await picker("Service").fill(name);
    await picker("Service").press("Enter");
    await page.waitForURL(/service=/);
    await page.locator(`a[href^="${incident}"]`).first().waitFor();
  });

  test("the list of changes accepts a label", async () => {
    await post("/api/v1/changes", { service: "Front", kind: "CHANGE_KIND_FLAG", description: "new-banner=on" });
    await page.goto(`/changes?service=${encodeURIComponent("front (retail)")}`);
    await page.getByText("new-banner=on").first().waitFor();
    await inspect("changes");
  });

  test("a filter by a part of a name offers the name", async () => {
    await page.goto("/anomalies?service=sho");
    await page.getByText("No telemetry has the name “sho”.").waitFor();
    await inspect("anomalies");

    await button("shop (retail)").click();
    await expect.poll(() => picker("Service").inputValue()).toBe("shop (retail)");

    await picker("Service").fill("");
    await page.keyboard.type("store");
    await page.keyboard.press("Enter");
    await page.waitForURL(/service=store$/);
  });

  test("a mute in another letter case mutes the incident, and has an author", async () => {
    await page.goto("/mutes");
    await button("Mute").click();
    await picker("Service").fill("s");
    await page.getByRole("option", { name: "store (retail)" }).waitFor();
    await inspect("picker");

    await enterName("Service", "Shop");
    await dialog().getByLabel("Reason").fill("Migration of the price list\nAsk in the channel of the team");
    await dialog().getByLabel("Your name").fill("ada");
    await submit("Mute");

    await page.getByText("Service shop", { exact: true }).waitFor();
    await inspect("mutes");

    await page.goto(incident);
    await page.getByText("Service shop, by ada (unverified)").waitFor();
    await button("End mute").click();
    await submit("End mute");
  });

  test("the API refuses a misspelled mute", async () => {
    const endTime = new Date(Date.now() + 60_000).toISOString();
    const { status, body } = await post("/api/v1/mutes", { service: "stor", reason: "test", endTime });

    expect(status).toBe(400);
    expect(body).toContain('did you mean \\"store\\"');
  });

  test("the namespace of a mute is resolved, and an unknown environment needs a confirmation", async () => {
    await page.goto("/mutes");
    await button("Mute").click();
    await enterName("Namespace", "Retail");
    await enterName("Environment", "prodd");
    await dialog().getByLabel("Reason").fill("Load test");
    await dialog().getByLabel("No telemetry has the name “prodd”").check();
    await inspect("mute-scope");
    await submit("Mute");

    await page.getByText("Namespace retail").waitFor();
    await page.getByText("No telemetry matches this mute").waitFor();
    await button("End mute").click();
    await submit("End mute");
  });

  test.each(["shop (retail)", "Shop"])("the diff of %s has charts", async (name) => {
    await page.goto(`/diff?service=${encodeURIComponent(name)}`);
    await page.locator("figcaption", { hasText: "Request rate" }).waitFor();
  });

  test("a search for a label offers the query that works", async () => {
    await page.goto(`/traces?q=${encodeURIComponent('service="shop (retail)"')}`);
    await page.getByRole("link", { name: 'service="shop,namespace=retail"' }).click();
    await page.getByRole("table", { name: "Traces" }).waitFor();
  });

  test("the palette opens a label, and explains a short trace ID", async () => {
    await page.keyboard.press("Control+k");
    await picker("Destination").fill("0af76519");
    await dialog().getByText("enter all 32 digits").waitFor();

    await picker("Destination").fill("store (retail)");
    await page.getByRole("option", { name: /^store .*Service$/ }).click();
    await page.waitForURL(/services\/store/);
  });

  test("the page of a misspelled service offers the name", async () => {
    await page.goto("/services/stor");
    await button("store (retail)").click();
    await page.waitForURL(/services\/store/);
  });

  test("an alias that merges two services needs a confirmation", async () => {
    await page.goto("/identities");
    await button("Add link").click();
    await enterName("Entity", "front");
    await enterName("Other entity", "store");
    await button("Add", dialog()).click();
    await dialog().getByText("This alias merges front into store").waitFor();
    await inspect("merge");

    await dialog().getByLabel("Merge these entities").check();
    await submit("Add");
    await button("Remove").click();
    await submit("Remove");
  });

  test("an alias resolves its target, and cannot be reversed", async () => {
    const addAlias = async (from: string, to: string) => {
      await button("Add link").click();
      await enterName("Entity", from);
      await enterName("Other entity", to);
    };

    await page.goto("/identities");
    await addAlias("warehouse.example", "Store (retail)");
    await dialog().getByLabel("No telemetry has the name “warehouse.example”").check();
    await submit("Add");
    await page.getByText("warehouse.example is an alias of store (retail)").waitFor();

    const reversed = { kind: "IDENTITY_LINK_KIND_ALIAS", from: "store", to: "warehouse.example" };
    expect((await post("/api/v1/identities/links", reversed)).body).toContain("already the same entity");
  });
});

describe("a correction applies everywhere", () => {
  test("a misspelled cause needs a confirmation", async () => {
    await page.goto(incident);
    await selectAction(page, "Correct cause");
    await enterName("Service", "stoer");
    await dialog().getByLabel("No telemetry has the name “stoer”").waitFor();
    expect(await isValid(picker("Service"))).toBe(false);
    await inspect("correction");

    const refused = await post(`/api/v1${incident}/feedback`, { service: "stoer", kind: "CAUSE_KIND_UNKNOWN" });
    expect(refused.status).toBe(400);

    await picker("Service").fill("sto");
    await page.getByRole("option", { name: "store (retail)" }).click();
    await dialog().getByLabel("Comment").fill("The disk is full");
    await submit("Save");
    await page.getByText("Corrected by ada (unverified)").first().waitFor();
    await page.getByText("store is at fault").first().waitFor();
  });

  test("a confirmation keeps the correction and its comment", async () => {
    const { body } = await post(`/api/v1${incident}/feedback`, {});
    expect(JSON.parse(body).incident.feedback).toMatchObject({ service: "store", comment: "The disk is full" });
  });

  test("Mute mutes the corrected incident", async () => {
    await button("Mute").click();
    await dialog().getByLabel("Reason").fill("Replacing the disk");
    await submit("Mute");
    await page.getByText("Service store (retail), by ada").waitFor();
  });

  test("the filter finds the incident by its corrected cause", async () => {
    await page.goto("/incidents?service=store");
    await page.locator(`a[href^="${incident}"]`).first().waitFor();
    await inspect("incidents");
  });
});

describe("nothing typed is lost", () => {
  test("a note survives a selection that ends outside, Escape and a reload", async () => {
    const text = `${"日".repeat(400)}\nsecond line`;
    const note = dialog().getByLabel("Note");

    await page.goto(incident);
    await button("Add a note").click();
    await note.fill(text);

    await note.hover();
    await page.mouse.down();
    await page.mouse.move(5, 5);
    await page.mouse.up();
    expect(await note.inputValue()).toBe(text);

    await page.keyboard.press("Escape");
    await page.reload();
    await button("Add a note").click();
    expect(await note.inputValue()).toBe(text);

    await submit("Save");
    expect(await page.getByText("Note by ada").innerText()).toContain(text);
  });

  test("a note that is too long is not cut", async () => {
    await button("Add a note").click();
    expect(await dialog().getByLabel("Note").inputValue()).toBe("");

    await dialog().getByLabel("Note").fill("日".repeat(1400));
    await dialog().getByText("Remove 35 characters.").waitFor();
    expect(await isValid(dialog().getByLabel("Note"))).toBe(false);
    await inspect("note");
    await submit("Cancel");
  });

  const policies =
    "# Errors are rare.\npolicies:\n  - {name: errors, status: {codes: [error]}}\n\n  - name: rest # the others\n    always: {}\n";

  const editor = () => page.getByRole("textbox", { name: "Policies" });

  test("a policy keeps its draft, comments and layout through shadow mode", async () => {
    await page.goto("/sampling");
    await button("Edit policies").click();
    await editor().fill(policies);
    await page.getByLabel("Comment").fill("Keep errors");
    await page.getByLabel("Comment").press("Enter");

    await page.goto("/incidents");
    await page.goto("/sampling");
    expect(await editor().inputValue()).toBe(policies);

    await button("Test in shadow mode").click();
    await button("Promote to active").click();
    await submit("Apply");

    await page
      .getByRole("row", { name: /Keep errors/ })
      .getByRole("link")
      .click();
    await page.getByText("+# Errors are rare.").waitFor();
    await button("Edit policies").click();
    expect(await editor().inputValue()).toBe(policies);
  });

  test("an empty item of a policy has a line and advice", async () => {
    await editor().fill("policies:\n  -\n");
    await button("Apply").click();
    expect(await page.getByRole("alert").innerText()).toMatch(/^Line 2: .*empty/);
  });

  test("policies that expire need a confirmation, and are shown as expired", async () => {
    const apply = async (year: number) => {
      await editor().fill(`policies: [{name: errors, always: {}, expire_time: "${year}-06-15T00:00:00Z"}]`);
      await button("Apply").click();
    };

    await apply(2999);
    await page.getByText("These policies drop all traces after a policy expires at 2999-06-").waitFor();

    await apply(2020);
    await page.getByText("These policies drop all traces.").waitFor();
    await page.getByRole("checkbox", { name: "Drop all traces" }).check();
    await button("Apply").click();
    await page.getByText("every policy that keeps traces has expired").waitFor();
    await page.getByRole("table", { name: "Policies" }).getByText("Expired").waitFor();
    await inspect("expired");
    await button("Edit policies").click();
  });

  test("dropping all traces needs a confirmation", async () => {
    await editor().fill("policies: []");
    await button("Apply").click();
    await page.getByText("These policies drop all traces.").waitFor();
    expect(await page.getByRole("table", { name: "Policies" }).innerText()).toContain("errors");
    await inspect("policies");

    await page.getByRole("checkbox", { name: "Drop all traces" }).check();
    await button("Apply").click();
    await page.getByText("All traces are dropped.").waitFor();
  });
});
