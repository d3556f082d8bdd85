// Opens pages for the benchmark in test/bench, which measures the time between each input and its output.
//
// Each line of input is a JSON object with a URL, and with a selector for the element that makes the page usable. The
// output is the line "started", and then one line when each such element is visible.

import { createInterface } from "node:readline";
import { startBrowser } from "./browser.ts";

const browser = await startBrowser();
const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
console.log("started");

for await (const line of createInterface({ input: process.stdin })) {
  const { url, selector } = JSON.parse(line) as { url: string; selector: string };

  await page.goto(url, { waitUntil: "commit" });
  await page.locator("main").locator(selector).first().waitFor();
  console.log("usable");

  // Leaving cancels the remaining requests, and keeps the next page from finding this page's elements.
  await page.goto("about:blank");
}

await browser.close();
