import type { Page } from "playwright-core";
import { expect, test, vi } from "vitest";
import { Agreement } from "../src/gen/triflow/diagnosis/v1/diff_pb";
import { expectAccessible, openPage, waitForData } from "./browser";
import { difference } from "./diff-fixtures";
import { shopHandlers } from "./fixtures";
import { selectAction } from "./incident-workflow";
import { browser, mock, startSuite } from "./mock-suite";
import type { Handlers } from "./server";

startSuite();

async function open(secondOpinion?: object, handlers: Handlers = {}): Promise<Page> {
  const shop = shopHandlers();
  const { incident } = (await shop["DiagnosisService/GetIncident"]!({ id: "i1" } as never)) as { incident: object };

  mock.handlers = {
    ...shop,
    "DiagnosisService/GetIncident": () => ({ incident: { ...incident, difference, secondOpinion } }),
    "DiagnosisService/GetPrompt": () => ({ prompt: "Why does cart fail?" }),
    ...handlers,
  };

  const { page } = await openPage(browser, mock.url);
  await page.goto("/incidents/i1");
  await waitForData(page);
  return page;
}

const section = (page: Page) => page.getByRole("region", { name: "Second opinion" });

test("offers only the prompt without a model", async () => {
  const page = await open();
  expect(await section(page).count()).toBe(0);

  await selectAction(page, "Copy for an assistant");
  await expect.poll(() => page.getByLabel("Prompt").inputValue()).toBe("Why does cart fail?");
});

test("shows an answer as text with its facts, and accepts it in one click", async () => {
  const answer = {
    model: "small",
    entity: "cart-db",
    entityIds: ["cart-db,shop"],
    agreement: Agreement.OTHER_ENTITY,
    whatHappened: "<b>Locks</b> pile up.",
    facts: difference.facts.slice(0, 1),
    period: difference.period,
  };

  const submit = vi.fn((_: object) => ({}));
  const page = await open({ model: "small", answer }, { "DiagnosisService/SubmitFeedback": submit });

  expect(await section(page).textContent()).toMatch(/small.*cart-db.*Differs.*<b>Locks<\/b> pile up.*12 of 40/s);
  expect(await section(page).getByRole("link", { name: "Failed requests" }).count()).toBe(1);
  await expectAccessible(page);

  await section(page).getByRole("button", { name: "Accept as the cause" }).click();
  await expect.poll(() => submit.mock.lastCall?.[0]).toMatchObject({ service: "cart-db,shop", faultType: "unknown" });
});

test("shows why there is no answer, and asks again", async () => {
  const request = vi.fn((_: object) => ({}));
  const opinion = { model: "small", error: "The model refused to answer.", requestTimes: [difference.period.endTime] };
  const page = await open(opinion, { "DiagnosisService/RequestSecondOpinion": request });

  await section(page).getByText(opinion.error).waitFor();
  await section(page).getByRole("button", { name: "Ask again (2 left)" }).click();
  await expect.poll(() => request.mock.lastCall?.[0]).toMatchObject({ id: "i1" });
});
