import { useState } from "preact/hooks";
import { diagnosis } from "../../api";
import { EntityPicker, UnknownService, useResolvedFilter } from "../../components/entity-picker";
import { FactList } from "../../components/facts";
import { Page, Section } from "../../components/page";
import { PromptButton } from "../../components/prompt";
import { ErrorAlert, Loading, QueryView } from "../../components/states";
import { Warnings } from "../../components/status";
import { LoadMore } from "../../components/table";
import { TimeRangePicker } from "../../components/time-range";
import type { Difference } from "../../gen/triflow/diagnosis/v1/diff_pb";
import { NameKind } from "../../gen/triflow/gateway/v1/names_pb";
import { longestBaseline, periodBounds, type Scope } from "../../model/difference";
import { frameOf } from "../../model/frame";
import { pluralize } from "../../model/labels";
import { absolute, type Bounds, closedBounds, last, requestTimes } from "../../model/range";
import { useQuery } from "../../query";
import { useTimeRange } from "../../range";
import { setQuery, useRoute } from "../../router";
import { PeriodCharts } from "./charts";
import { TraceDifferences } from "./traces";
import "./diff.css";

/** The limit of the API. */
const maxFacts = 200;

function readScope(values: URLSearchParams | FormData): Scope {
  const text = (name: string) => String(values.get(name) ?? "").trim();
  return { service: text("service"), route: text("route"), environment: text("environment") };
}

/** Compares the period and scope in the URL with the healthy time before the period. */
export function DiffPage() {
  const scope = readScope(useRoute().query);
  const scopeKey = JSON.stringify(scope);
  const range = useTimeRange(last("5m"));
  const [revision, setRevision] = useState(0);
  const key = `diff ${scopeKey} ${range.key} ${range.selected} ${revision}`;
  const requested = closedBounds(range, Date.now());

  // Without times, the server selects the latest telemetry, which is in the past for a recording.
  const result = useQuery(key, (signal) =>
    diagnosis.diff({ ...scope, ...(range.selected && requestTimes(requested)) }, { signal }),
  );

  const service = useResolvedFilter(scope.service ?? "");
  const environment = useResolvedFilter(scope.environment ?? "", NameKind.ENVIRONMENT);
  const resolved = { ...scope, service: service.value, environment: environment.value };
  const isResolving = service.loading || environment.loading;

  const difference = result.data?.difference;
  const period = difference?.period && periodBounds(difference.period);
  const shownRange = period && !range.selected ? { ...range, ...absolute(period) } : range;

  const submit = (e: Event) => {
    e.preventDefault();
    setQuery(readScope(new FormData(e.currentTarget as HTMLFormElement)));
    setRevision(revision + 1);
  };

  return (
    <Page title="What is different?" actions={<TimeRangePicker range={shownRange} />}>
      <form key={scopeKey} class="filters diff-scope" onSubmit={submit}>
        <EntityPicker defaultValue={scope.service ?? ""} placeholder="All services" />
        <label class="field">
          Route
          <input name="route" defaultValue={scope.route} placeholder="All routes" />
        </label>
        <EntityPicker
          label="Environment"
          name="environment"
          kind={NameKind.ENVIRONMENT}
          defaultValue={scope.environment}
          placeholder="All environments"
        />
        <button type="submit" class="button is-primary">
          Compare
        </button>
      </form>
      <UnknownService name={scope.service ?? ""} />
      {result.error && <ErrorAlert error={result.error} onRetry={result.reload} />}
      <Section title="Period" note="Drag over a chart to select another period">
        {result.loading || isResolving ? (
          <Loading rows={4} />
        ) : (
          <PeriodCharts scope={resolved} period={period ?? requested} difference={difference} />
        )}
      </Section>
      {difference && period && !isResolving && (
        <>
          <Facts key={key} scope={scope} period={period} first={difference} />
          <TraceDifferences scope={resolved} period={period} baseline={longestBaseline(difference)} />
        </>
      )}
    </Page>
  );
}

/** The facts of the first response. Further facts are requested for the same period, even if the range is relative. */
function Facts({ scope, period, first }: { scope: Scope; period: Bounds; first: Difference }) {
  const [expanded, setExpanded] = useState(false);

  const more = useQuery(expanded ? "more facts" : "", (signal) =>
    diagnosis.diff({ ...scope, ...requestTimes(period), limit: maxFacts }, { signal }),
  );

  const shown = more.data?.difference ?? first;
  const { summary, warnings, facts, omittedFacts } = shown;

  return (
    <Section title="Facts" note={facts.length > 1 && "Most important first"}>
      <div class="fact-stack">
        <p>
          <strong>{summary}</strong>
        </p>
        <Warnings warnings={warnings} />
        <FactList facts={facts} frame={frameOf(shown, period)} />
        <LoadMore token={omittedFacts > 0 && !expanded ? "more" : ""} onMore={() => setExpanded(true)} busy={false} />
        <QueryView query={more} rows={2}>
          {() =>
            omittedFacts > 0 && (
              <p class="muted">{pluralize(omittedFacts, "fact")} omitted. Select a service or route to see more.</p>
            )
          }
        </QueryView>
        {facts.length > 0 && (
          <div>
            <PromptButton
              label="Copy for an assistant"
              queryKey="prompt"
              load={(signal) => diagnosis.getPrompt({ diff: { ...scope, ...requestTimes(period) } }, { signal })}
            />
          </div>
        )}
      </div>
    </Section>
  );
}
