import { useState } from "preact/hooks";
import { diagnosis } from "../api";
import { Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import { useQuery } from "../query";

const normalize = (name: string) => name.replaceAll(".", "_");

/** How diagnosis understands the OTLP metrics whose names contain the filter. */
export function MetricMeanings({ filter }: { filter: string }) {
  const [unmapped, setUnmapped] = useState(false);

  const meanings = useQuery(`metric meanings ${unmapped}`, (signal) =>
    diagnosis.listMetricMeanings({ unmapped }, { signal }),
  );

  return (
    <Section
      title="Meaning for diagnosis"
      flush
      note="A guessed meaning cannot confirm a cause"
      actions={
        <label class="check">
          <input type="checkbox" checked={unmapped} onChange={(e) => setUnmapped(e.currentTarget.checked)} /> Unmapped
          only
        </label>
      }
    >
      <QueryView query={meanings}>
        {({ metrics }) => {
          const matching = metrics.filter((m) => normalize(m.name).includes(normalize(filter)));

          return matching.length === 0 ? (
            <Empty title="No matching OTLP metrics" />
          ) : (
            <IncrementalList rows={matching}>
              {(rows) => (
                <Table
                  label="Metric meanings"
                  rows={rows}
                  id={(m) => m.name}
                  columns={[
                    { title: "Name", cell: (m) => <code class="name">{m.name}</code> },
                    { title: "Class", width: "150px", cell: (m) => (m.mapped ? m.class : `${m.class} (guessed)`) },
                    { title: "Harmful", width: "90px", hideSmall: true, cell: (m) => m.harmful },
                    {
                      title: "Rules",
                      width: "45%",
                      hideSmall: true,
                      cell: (m) =>
                        m.rules.map((rule) => (
                          <div key={rule} class="name muted">
                            {rule}
                          </div>
                        )),
                    },
                  ]}
                />
              )}
            </IncrementalList>
          );
        }}
      </QueryView>
    </Section>
  );
}
