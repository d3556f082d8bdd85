import type { Page } from "playwright-core";
import { test } from "vitest";
import { NodeKind } from "../src/gen/triflow/assembly/v1/assembly_pb";
import { EntityKind } from "../src/gen/triflow/assembly/v1/entity_pb";
import { timestamp } from "../src/model/time";
import { openPage, waitForData } from "./browser";
import { browser, mock, startSuite } from "./mock-suite";
import { type Handlers, RpcError } from "./server";

startSuite();

const id = "web,environment=prod";
const service = { id, name: "web", kind: NodeKind.SERVICE };
const at = (seconds: number) => timestamp(Date.parse("2026-01-02T10:00:00Z") + 1000 * seconds);

/** Returns the handlers of a service that sends one signal. */
function handlers(signal: string): Handlers {
  const view = { impact: { title: "web fails" }, step: { title: "Read the error message", view: "traces" } };

  const incident = {
    id: "i1",
    title: "web fails",
    startTime: at(0),
    lastTime: at(10),
    serviceIds: [id],
    causes: [{ serviceId: id }],
    impact: {
      chart: { title: "web: errors", unit: "1", points: [0, 5, 10].map((s) => ({ time: at(s), value: s / 10 })) },
    },
    view,
  };

  return {
    "AssemblyService/ListServices": () => ({ services: [service] }),
    "AssemblyService/GetService": () => ({ service, instances: [{ id: "web-0", lastSeenTime: at(10) }] }),
    "AssemblyService/ListEntities": () => ({
      entities: [{ kind: EntityKind.SERVICE, serviceIds: [id], signals: [signal] }],
    }),
    "DiagnosisService/GetIncident": () => ({ incident }),
    "DiagnosisService/ListIncidents": () => ({ incidents: [incident] }),
  };
}

async function open(path: string, served: Handlers): Promise<Page> {
  mock.handlers = served;
  const { page } = await openPage(browser, mock.url);
  await page.goto(path);
  await waitForData(page);
  return page;
}

test.each([
  ["logs", "Open the logs"],
  ["metrics", "See what is different"],
])("an incident with only %s does not link to traces", async (signal, step) => {
  const page = await open("/incidents/i1", handlers(signal));

  await page.getByRole("region", { name: "Next step" }).getByRole("link", { name: step }).waitFor();
});

test("an incident without spans has the chart of its metric", async () => {
  const page = await open("/incidents/i1", handlers("metrics"));

  await page.getByRole("region", { name: "web: errors" }).locator("canvas").waitFor();
});

test("lists a service without spans and shows its page", async () => {
  const page = await open("/", handlers("metrics"));
  await page.getByRole("table", { name: "Services" }).getByRole("link", { name: "web" }).click();

  await page.getByText("Request statistics need traces.").waitFor();
  await page.getByRole("list", { name: "Incidents" }).getByText("web fails").waitFor();
  await page.getByRole("table", { name: "Instances" }).getByText("web-0").waitFor();

  mock.handlers["AssemblyService/GetService"] = () => {
    throw new RpcError("not_found", "service not found");
  };

  await page.reload();
  await page.getByText("No service with this name sent telemetry").waitFor();
  await page.getByRole("list", { name: "Incidents" }).getByText("web fails").waitFor();
});
