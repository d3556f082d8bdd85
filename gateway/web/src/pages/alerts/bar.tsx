import { Icon } from "../../components/icons";
import { TimeOfDay } from "../../components/page";
import type { Alert } from "../../gen/triflow/diagnosis/v1/alert_pb";
import { alertName, alertStatus } from "../../model/alert";
import { formatLength } from "../../model/incident";
import { formatDay, isSameDay, millis, zoneName } from "../../model/time";
import { useNow } from "../../now";
import { listHref } from "../../router";
import { AlertSeverity } from "./severity";

/** The name, severity, state and start of an alert. */
export function AlertBar({ alert }: { alert: Alert }) {
  const now = Math.max(useNow(), Date.now());
  const from = millis(alert.startTime);
  const to = alert.endTime ? millis(alert.endTime) : now;
  const [, state] = alertStatus(alert);

  return (
    <div class="page-head incident-bar alert-bar">
      <a class="breadcrumb" href={listHref("/alerts")} aria-label="Alerts">
        <span class="wide-only">Alerts</span>
        <Icon name="chevron" />
      </a>
      <div class="incident-state">
        <h1 class="name">{alertName(alert)}</h1> <AlertSeverity alert={alert} />{" "}
        <span>
          {state} {alert.endTime ? "after" : "for"} {formatLength({ from, to })}
        </span>{" "}
        <span class="muted">
          started {!isSameDay(from, now) && `${formatDay(from)}, `}
          <TimeOfDay ms={from} /> {zoneName(from)}
        </span>
      </div>
    </div>
  );
}
