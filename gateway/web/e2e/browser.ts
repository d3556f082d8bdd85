import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { type Browser, chromium, type Locator, type Page } from "playwright-core";

/** Launches Chromium. The CHROMIUM environment variable overrides the executable path. */
export function startBrowser(): Promise<Browser> {
  return chromium.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    args: ["--no-sandbox", "--disable-dev-shm-usage"], // tests run as root in containers
  });
}

export interface MonitoredPage {
  page: Page;
  /** Script errors, CSP violations and cross-origin requests. */
  errors: string[];
}

/** Opens a blank page and collects its errors. */
export async function openPage(browser: Browser, url: string): Promise<MonitoredPage> {
  const context = await browser.newContext({
    viewport: { width: 1400, height: 900 },
    baseURL: url,
  });

  context.setDefaultTimeout(90_000); // the browser runs at low priority
  const page = await context.newPage();
  const errors: string[] = [];
  page.on("pageerror", (e) => errors.push(String(e)));
  page.on("console", (m) => {
    if (m.type() === "error" && !m.text().startsWith("Failed to load resource")) errors.push(m.text());
  });
  page.on("request", (r) => {
    if (!r.url().startsWith(url) && !r.url().startsWith("data:")) errors.push(`request to ${r.url()}`);
  });
  return { page, errors };
}

/** Waits until the page has rendered and has no loading indicator. */
export async function waitForData(page: Page): Promise<void> {
  await page.waitForFunction(() => document.querySelector("h1") && !document.querySelector(".loading"));
}

/** Drags the mouse from the middle of a time chart to its end. */
export async function dragSecondHalf(chart: Locator): Promise<void> {
  const page = chart.page();
  const isBarChart = await chart.evaluate((e) => e instanceof SVGElement);
  const plot = isBarChart ? chart : chart.locator(".u-over");

  await plot.hover();
  const { x, y, width } = (await plot.boundingBox())!;
  await page.mouse.move(x + width / 2, y + 20);
  await page.mouse.down();
  await page.mouse.move(x + width - 2, y + 20, { steps: 3 });
  await page.mouse.up();
}

/**
 * Checks the current page against WCAG 2.1 A and AA and axe's best practices, and its contrast in the dark
 * theme too. It calls inspect in each theme.
 */
export async function expectAccessible(page: Page, inspect?: (theme: string) => unknown): Promise<void> {
  const source = await readFile(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
  await page.evaluate(source); // evaluation through the debugger bypasses the CSP
  const violations: string[] = [];
  for (const colorScheme of ["dark", "light"] as const) {
    await page.emulateMedia({ colorScheme });
    const rules = colorScheme === "dark" ? { runOnly: ["color-contrast", "link-in-text-block"] } : {};

    const found = await page.evaluate(
      (options) => (window as unknown as { axe: { run(options: object): Promise<AxeResults> } }).axe.run(options),
      { ...rules, resultTypes: ["violations"] },
    );

    for (const { id, help, nodes } of found.violations)
      violations.push(
        `${colorScheme}: ${id}: ${help}: ${nodes
          .slice(0, 3)
          .map((n) => n.html.slice(0, 160))
          .join(" | ")}`,
      );
    await inspect?.(colorScheme);
  }

  if (violations.length > 0) throw new Error(violations.join("\n"));
}

interface AxeResults {
  violations: { id: string; help: string; nodes: { html: string }[] }[];
}
