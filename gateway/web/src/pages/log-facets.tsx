import { logs } from "../api";
import { ServiceName } from "../components/service";
import { QueryView } from "../components/states";
import type { LogGroup } from "../gen/triflow/logs/v1/logs_pb";
import { countBy, emptyValue, firstValue } from "../model/facets";
import { formatCount } from "../model/number";
import { searchTimes } from "../model/range";
import { condition } from "../model/search";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { type AttributeCounter, AttributeFacets, Facet } from "./facets";

const records = (group: LogGroup) => group.count;

/** The facets of a log search. name identifies the search. */
export function LogFacets({ name, query, range }: { name: string; query: string; range: PageRange }) {
  const aggregate = (groupBy: string[], maxGroups: number, signal: AbortSignal) =>
    logs.aggregateLogs(
      { logs: { query, ...searchTimes(range, Date.now()) }, groupBy, maxGroups, emptyValue },
      { signal },
    );

  const counts = useQuery(`log counts ${name}`, (signal) => aggregate(["severity", "service_id"], 10_000, signal));

  const countAttribute: AttributeCounter = async (key, signal) => {
    const { groups, other } = await aggregate([`record.${key}`, `resource.${key}`, `scope.${key}`], 200, signal);
    return { values: countBy(groups, firstValue, records), other };
  };

  return (
    <>
      <QueryView query={counts} rows={8}>
        {({ groups, other }) => (
          <>
            <Facet
              title="Severity"
              values={countBy(groups, (g) => g.values[0], records)}
              conditionOf={(severity) => condition("severity", severity || "0")}
              labelOf={(severity) => severity || "No severity"}
              isFailure={(severity) => severity === "error" || severity === "fatal"}
            />
            <Facet
              title="Service"
              values={countBy(groups, (g) => g.values[1] || undefined, records)}
              conditionOf={(id) => condition("service", id)}
              labelOf={(id) => <ServiceName id={id} />}
              note={other > 0n && `The counts omit ${formatCount(other)} records of the smallest services`}
            />
          </>
        )}
      </QueryView>
      <AttributeFacets signal="logs" name={name} range={range} count={countAttribute} />
    </>
  );
}
