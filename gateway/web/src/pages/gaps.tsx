// The parts of the instrumentation check that several pages show.

import { assembly } from "../api";
import { Section, Stat } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import {
  Answerable,
  type InstrumentationGap,
  Question,
  type ServiceInstrumentation,
} from "../gen/triflow/assembly/v1/instrumentation_pb";
import { pluralize, type Tone } from "../model/labels";
import { refreshMillis, statisticsTimes, type TimeRange } from "../model/range";
import { serviceLabel } from "../model/service";
import { useQuery } from "../query";
import { href } from "../router";

export const questions = new Map([
  [Question.WHO, "Who is harmed?"],
  [Question.WHERE, "Where?"],
  [Question.HOW, "How?"],
  [Question.WHICH_REQUESTS, "Which requests?"],
  [Question.WHAT_CHANGED, "What changed?"],
]);

const answerLabels: Record<Answerable, [Tone, string]> = {
  [Answerable.UNSPECIFIED]: ["off", "Unknown"],
  [Answerable.YES]: ["good", "Yes"],
  [Answerable.PARTLY]: ["warn", "Partly"],
  [Answerable.UNKNOWN]: ["off", "Unknown"],
  [Answerable.NO]: ["bad", "No"],
};

const maxNamedServices = 4;

/** Checks the services that match a name or ID, or all. It refreshes rarely, because the server reads traces. */
export function useInstrumentation(service: string, range: TimeRange) {
  return useQuery(
    `instrumentation ${service} ${range.from} ${range.to}`,
    (signal) => assembly.checkInstrumentation({ service, ...statisticsTimes(range, Date.now()) }, { signal }),
    { intervalMillis: refreshMillis(range, 300_000) },
  );
}

/** Whether the telemetry of a service can answer a question. */
export function Answer({ service, question }: { service: ServiceInstrumentation; question: Question }) {
  const answer = service.questions.find((q) => q.question === question);
  const [tone, label] = answerLabels[answer?.answerable ?? Answerable.UNKNOWN];

  return <Status tone={tone}>{label}</Status>;
}

function serviceNames({ serviceIds }: InstrumentationGap): string {
  const names = serviceIds.slice(0, maxNamedServices).map(serviceLabel).join(", ");
  const omitted = serviceIds.length - maxNamedServices;

  return omitted > 0 ? `${names} and ${omitted} more` : names;
}

export function GapList({ gaps, withServices }: { gaps: InstrumentationGap[]; withServices?: boolean }) {
  if (gaps.length === 0) return <p class="gaps muted">No gaps were found.</p>;

  return (
    <ol class="gaps name" aria-label="Gaps">
      {gaps.map((gap) => (
        <li key={gap.rule}>
          <p class="links">
            <strong>{gap.title}</strong>
            {gap.scoreRule && (
              <span class="tag" title="Rule of the Instrumentation Score specification">
                {gap.scoreRule}
              </span>
            )}
            <span class="muted">Limits: {gap.questions.map((q) => questions.get(q)).join(" ")}</span>
          </p>
          <p class="muted">
            {withServices && `${serviceNames(gap)}: `}
            {gap.evidence} {gap.example && "Example: "}
            {gap.example && gap.exampleTraceId ? (
              <a href={`/traces/${gap.exampleTraceId}`}>{gap.example}</a>
            ) : (
              gap.example
            )}
          </p>
          <p>{gap.fix}</p>
        </li>
      ))}
    </ol>
  );
}

/** The section of a service's page. */
export function ServiceGaps({ id, range }: { id: string; range: TimeRange }) {
  const check = useInstrumentation(id, range);
  const service = check.data?.services.find((s) => s.serviceId === id);

  return (
    <Section
      title="Instrumentation"
      note={
        service && `Questions that the telemetry can answer; ${pluralize(Number(service.sampledSpans), "span")} sampled`
      }
      actions={<a href={href("/instrumentation", { service: id })}>Control flow and data quality</a>}
    >
      <QueryView query={check} rows={2}>
        {() =>
          service ? (
            <>
              <dl class="stats">
                {[...questions].map(([question, label]) => (
                  <Stat key={question} label={label}>
                    <Answer service={service} question={question} />
                  </Stat>
                ))}
              </dl>
              <GapList gaps={service.gaps} />
            </>
          ) : (
            <Empty title="No telemetry to check in this time range" />
          )
        }
      </QueryView>
    </Section>
  );
}

/** Lists the reasons why a fault may have opened no incident. It is empty if there are none. */
export function Undetected({ service, range }: { service: string; range: TimeRange }) {
  const { data, error } = useInstrumentation(service, range);
  if (error) return <p>Instrumentation was not checked: {error.message}</p>;
  if (!data) return null;

  const gaps = data.gaps.filter((gap) => gap.questions.includes(Question.WHO));
  const isSilent = data.services.length === 0;
  if (gaps.length === 0 && !isSilent) return null;

  return (
    <div class="name">
      <Status tone="warn">Faults may go undetected</Status>
      {isSilent && <p>No matching service sent telemetry {range.to === "now" ? "recently" : "in this time range"}.</p>}
      {gaps.map((gap) => (
        <p key={gap.rule}>
          <a href={href("/instrumentation", { service })}>{gap.title}</a>: {serviceNames(gap)}
        </p>
      ))}
    </div>
  );
}
