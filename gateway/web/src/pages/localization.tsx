import { anomaly } from "../api";
import { Section } from "../components/page";
import { QueryView } from "../components/states";
import { Confidence } from "../components/status";
import { Table } from "../components/table";
import { type Anomaly, type Breakdown, LocalizationOutcome } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { formatCombination } from "../model/anomaly";
import { formatPercent } from "../model/number";
import { formatValue } from "../model/series";
import { useQuery } from "../query";

/** Shows the attribute combinations that account for an anomaly. */
export function Localization({ detected: { id, endTime } }: { detected: Anomaly }) {
  const result = useQuery(`localization ${id}`, (signal) => anomaly.localizeAnomaly({ id }, { signal }), {
    intervalMillis: endTime ? undefined : 15_000,
  });

  return (
    <Section title="Localization" note={result.data?.measure}>
      <QueryView query={result} rows={3}>
        {({ breakdowns, measure, unit, unavailableReason }) => (
          <div class="breakdowns">
            {unavailableReason && <p class="muted">Not available: {unavailableReason}.</p>}
            {breakdowns.map((b) => (
              <div key={b.attributes.join()}>
                <h3 class="muted">By {b.attributes.join(", ")}</h3>
                <Causes breakdown={b} format={(v) => formatValue(measure, v, unit)} />
              </div>
            ))}
          </div>
        )}
      </QueryView>
    </Section>
  );
}

function Causes({ breakdown, format }: { breakdown: Breakdown; format: (v: number) => string }) {
  if (breakdown.outcome === LocalizationOutcome.UNIFORM)
    return <p>The change affects all values of these attributes similarly.</p>;
  if (breakdown.causes.length === 0) return <p>No combination accounts for the change with enough evidence.</p>;

  return (
    <Table
      label={`Causes by ${breakdown.attributes.join(", ")}`}
      rows={breakdown.causes}
      id={formatCombination}
      columns={[
        {
          title: "Attributes",
          cell: (c) => (
            <>
              <strong>{formatCombination(c)}</strong>
              {c.ties.map(formatCombination).map((tie) => (
                <div key={tie} class="muted">
                  tied with {tie}
                </div>
              ))}
            </>
          ),
        },
        { title: "Value", width: "90px", alignRight: true, cell: (c) => format(c.value) },
        { title: "Expected", width: "90px", alignRight: true, cell: (c) => format(c.expected) },
        {
          title: "Share of change",
          width: "140px",
          alignRight: true,
          hideSmall: true,
          cell: (c) => formatPercent(c.share),
        },
        { title: "Confidence", width: "165px", hideSmall: true, cell: (c) => <Confidence value={c.confidence} /> },
      ]}
    />
  );
}
