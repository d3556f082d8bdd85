import type { Page } from "playwright-core";

/**
 * Describes the text that a user cannot read: text that is cut and has no tooltip, words that a narrow box breaks, and
 * a page that is wider than the window.
 */
export function unreadableText(page: Page): Promise<string[]> {
  return page.evaluate(() => {
    const found: string[] = [];
    const main = document.querySelector("main")!;
    if (main.scrollWidth > main.clientWidth + 1) found.push(`the page is ${main.scrollWidth} px wide`);

    for (const element of main.querySelectorAll<HTMLElement>("*:not(svg *, .sr-only, .sr-only *)")) {
      const isCut = getComputedStyle(element).overflowX === "hidden" && element.scrollWidth > element.clientWidth + 1;
      const text = element.textContent.trim();
      if (isCut && text && !element.closest("[title]")) found.push(`cut: ${text.slice(0, 80)}`);
    }

    const texts = document.createTreeWalker(main, NodeFilter.SHOW_TEXT);
    for (let node = texts.nextNode(); node; node = texts.nextNode()) {
      if (node.parentElement!.closest("code, pre, .body, .sr-only, svg")) continue;

      for (const { 0: word, index } of node.textContent!.matchAll(/(?<![\w./-])[a-z]{4,12}(?![\w./-])/gi)) {
        const range = new Range();
        range.setStart(node, index);
        range.setEnd(node, index + word.length);
        if (new Set([...range.getClientRects()].map((r) => r.top)).size > 1) found.push(`broken: ${word}`);
      }
    }

    return found;
  });
}
