import { diagnosis, remediation } from "../../api";
import { Fold, Page, useDocumentTitle } from "../../components/page";
import { IncrementalList } from "../../components/paged";
import { ErrorAlert, QueryView } from "../../components/states";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { currentPlan } from "../../model/plan";
import { impactOf } from "../../model/view";
import { type QueryResult, useQuery } from "../../query";
import { AnomalyTable } from "../anomalies";
import { PlanTable } from "../remediation/list";
import { useActions } from "./actions";
import { Activity } from "./activity";
import { Alternatives } from "./alternatives";
import { IncidentBar } from "./bar";
import { OtherChanges } from "./changes";
import { History } from "./history";
import { Next } from "./next";
import { Notes } from "./notes";
import { SecondOpinion } from "./opinion";
import { Part } from "./part";
import { CauseQuestion } from "./question";
import { Report } from "./report";

/** An incident: its view, the actions on it, and its activity. */
export function IncidentPage({ id }: { id: string }) {
  const result = useQuery(
    `incident ${id}`,
    async (signal) => (await diagnosis.getIncident({ id }, { signal })).incident!,
    { refreshOn: ChangeKind.INCIDENT },
  );

  if (result.data) return <Content incident={result.data} query={result} />;

  return (
    <Page title="Incident" breadcrumb={{ href: "/incidents", label: "Incidents" }}>
      <QueryView query={result}>{() => null}</QueryView>
    </Page>
  );
}

function Content({ incident, query }: { incident: Incident; query: QueryResult<Incident> }) {
  const { id, history, anomalies, importanceReason, teamReason } = incident;
  const { actions, dialog } = useActions(incident);
  useDocumentTitle(impactOf(incident).title);

  const plans = useQuery(
    `plans of ${id}`,
    (signal) => remediation.listRemediations({ incidentId: id, pageSize: 200 }, { signal }),
    { refreshOn: ChangeKind.REMEDIATION, intervalMillis: 10_000 },
  );

  const { remediations = [], noPlanReason = "" } = plans.data ?? {};
  const plan = currentPlan(remediations);
  const earlierPlans = remediations.filter((p) => p !== plan);
  const ruleReasons = `${importanceReason} ${teamReason}`.trim();

  return (
    <div class="page incident-page">
      <IncidentBar incident={incident} actions={actions} />
      <div class="incident">
        {query.error && <ErrorAlert error={query.error} onRetry={query.reload} />}
        <Report
          incident={incident}
          question={<CauseQuestion incident={incident} actions={actions} />}
          next={
            <Next incident={incident} plan={plan} noPlanReason={noPlanReason} onAcknowledge={actions.acknowledge} />
          }
        >
          {plans.error && <ErrorAlert error={plans.error} onRetry={plans.reload} />}
          <Notes incident={incident} />
        </Report>
        <div class="incident-parts">
          <SecondOpinion incident={incident} />
          {history && <History history={history} />}
          <Activity incident={incident} onAddNote={actions.note} />
          {ruleReasons && <Part title="Rules">{ruleReasons}</Part>}
          {noPlanReason && !incident.view?.step?.command && (
            <Part title={plan ? "No further plan" : "No plan"}>{noPlanReason}</Part>
          )}
          <div class="incident-folds">
            <OtherChanges incident={incident} />
            <Alternatives incident={incident} />
            {earlierPlans.length > 0 && (
              <Fold title="Earlier plans" count={earlierPlans.length}>
                <PlanTable label="Earlier plans" rows={earlierPlans} />
              </Fold>
            )}
            {anomalies.length > 0 && (
              <Fold title="Anomalies" count={anomalies.length}>
                <IncrementalList rows={anomalies}>{(rows) => <AnomalyTable rows={rows} />}</IncrementalList>
              </Fold>
            )}
          </div>
        </div>
      </div>
      {dialog}
    </div>
  );
}
