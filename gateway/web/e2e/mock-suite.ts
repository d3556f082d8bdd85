import type { Browser } from "playwright-core";
import { afterAll, afterEach, beforeAll } from "vitest";
import { startBrowser } from "./browser";
import { type Mock, startMock } from "./server";

export let browser: Browser;
export let mock: Mock;

/** Provides browser and mock to the tests of the calling file. */
export function startSuite(): void {
  beforeAll(async () => {
    [browser, mock] = await Promise.all([startBrowser(), startMock()]);
  });

  // Open pages keep polling the shared mock, which would affect later tests.
  afterEach(() => Promise.all(browser.contexts().map((context) => context.close())));

  afterAll(async () => {
    mock?.close();
    await browser?.close();
  });
}
