import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { openPage, startBrowser } from "./browser";
import { handleIncident } from "./incident-workflow";

const url = process.env.TRIFLOW_URL;
let browser: Browser;

beforeAll(async () => {
  if (!url) throw new Error("TRIFLOW_URL must be set to the URL of a running Triflow with an injected fault");
  browser = await startBrowser();
});

afterAll(() => browser?.close());

test("investigates an incident and approves its plan", async () => {
  const { page, errors } = await openPage(browser, new URL(url!).origin);
  try {
    await handleIncident(page, 120_000);
  } catch (caught) {
    const shot = join(await mkdtemp(join(tmpdir(), "triflow-")), "page.png");
    await page.screenshot({ path: shot, fullPage: true });
    throw new Error(`failed at ${page.url()}, screenshot: ${shot}`, { cause: caught });
  }
  expect(errors).toEqual([]);
});
