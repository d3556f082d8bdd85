import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { type Browser, chromium, type Page } from "playwright-core";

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
export async function openPage(
  browser: Browser,
  url: string,
  theme: "light" | "dark" = "light",
): Promise<MonitoredPage> {
  const context = await browser.newContext({
    viewport: { width: 1400, height: 900 },
    colorScheme: theme,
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

/** Checks the current page against WCAG 2 A and AA and axe's best practices. */
export async function expectAccessible(page: Page): Promise<void> {
  const source = await readFile(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
  await page.evaluate(source); // evaluation through the debugger bypasses the CSP
  const violations = await page.evaluate(async () => {
    const { axe } = window as unknown as { axe: { run(): Promise<AxeResults> } };
    const found = await axe.run();
    return found.violations.map(
      (v) =>
        `${v.id}: ${v.help}: ${v.nodes
          .map((n) => n.html.slice(0, 160))
          .slice(0, 3)
          .join(" | ")}`,
    );
  });
  if (violations.length > 0) throw new Error(violations.join("\n"));
}

interface AxeResults {
  violations: { id: string; help: string; nodes: { html: string }[] }[];
}
