import { logs } from "../api";
import { Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import { useQuery } from "../query";

/** The most frequent values of each parameter of a template. */
export function LogParameters({ templateId }: { templateId: string }) {
  const found = useQuery(`parameters ${templateId}`, (signal) => logs.listParameters({ templateId }, { signal }));

  return (
    <Section title="Parameters" flush note={found.data ? `Latest ${found.data.records} records of the template` : ""}>
      <QueryView query={found} rows={2}>
        {(data) =>
          data.parameters.length === 0 ? (
            <Empty title="No parameters" />
          ) : (
            <Table
              label="Parameters"
              rows={data.parameters.map((p, i) => ({ ...p, position: String(i + 1) }))}
              id={(p) => p.position}
              columns={[
                { title: "Position", width: "90px", cell: (p) => p.position },
                {
                  title: "Top values",
                  cell: (p) => <span class="body">{p.topValues.map((v) => `${v.value} (${v.count})`).join(", ")}</span>,
                },
                { title: "Distinct", width: "90px", alignRight: true, cell: (p) => p.distinctValues },
              ]}
            />
          )
        }
      </QueryView>
    </Section>
  );
}
