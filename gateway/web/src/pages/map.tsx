import { assembly, diagnosis } from "../api";
import { lazy } from "../components/lazy";
import { Page, Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { HealthState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { healthLabels } from "../model/labels";
import { useQuery } from "../query";
import { RangePicker, useRange, useServiceHref } from "./filters";

const ServiceGraph = lazy("service graph", async () => (await import("../components/graph")).ServiceGraph);

export function MapPage() {
  return (
    <Page title="Service map" actions={<RangePicker />}>
      <GraphSection />
    </Page>
  );
}

/** The service dependency graph, colored by health. */
export function GraphSection() {
  const range = useRange();
  const serviceHref = useServiceHref();
  const result = useQuery(
    `graph ${range.key}`,
    async (signal) => {
      const [graph, states] = await Promise.all([
        assembly.getGraph(range.request, { signal }),
        diagnosis.listServiceStates({}, { signal }),
      ]);
      return { graph, states: new Map(states.states.map((s) => [s.serviceId, s.state])) };
    },
    { refreshOn: ChangeKind.INCIDENT, intervalMillis: 10_000 },
  );
  return (
    <Section
      title="Service graph"
      note="Calls flow left to right; dashed lines are asynchronous; colors show the current state"
    >
      <QueryView query={result}>
        {({ graph, states }) =>
          graph.services.length === 0 ? (
            <Empty title="No calls in this time range" />
          ) : (
            <ServiceGraph
              services={graph.services}
              edges={graph.edges}
              href={serviceHref}
              state={(id) => healthLabels[states.get(id) ?? HealthState.UNSPECIFIED]}
            />
          )
        }
      </QueryView>
    </Section>
  );
}
