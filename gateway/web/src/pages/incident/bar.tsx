import { Icon } from "../../components/icons";
import { SeverityMark, Tags } from "../../components/incident-marks";
import { Menu } from "../../components/menu";
import { TimeOfDay } from "../../components/page";
import { type Incident, IncidentState } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { formatLength, incidentBounds, incidentPlace } from "../../model/incident";
import { incidentSeverityLabels } from "../../model/labels";
import { formatDay, isSameDay, zoneName } from "../../model/time";
import { candidateLetter } from "../../model/view";
import { useNow } from "../../now";
import { listHref } from "../../router";
import type { Actions } from "./actions";

/** The severity, state and start of an incident, and the actions on it. */
export function IncidentBar({ incident, actions }: { incident: Incident; actions: Actions }) {
  const { severity, state, team, live } = incident;
  const now = Math.max(useNow(), Date.now());
  const bounds = incidentBounds(incident, now);
  const [tone, severityLabel] = incidentSeverityLabels[severity];
  const tags = [incidentPlace(incident), team && `Team ${team}`].filter(Boolean);

  return (
    <div class="page-head incident-bar">
      <a class="breadcrumb" href={listHref("/incidents")} aria-label="Incidents">
        <span class="wide-only">Incidents</span>
        <Icon name="chevron" />
      </a>
      <div class="incident-state">
        <span class={`incident-severity tone-${tone}`}>
          <SeverityMark severity={severity} />
          {severityLabel}
        </span>{" "}
        <span>
          {state === IncidentState.OPEN ? "Open for" : "Resolved after"} {formatLength(bounds)}
        </span>{" "}
        <span class="muted wide-only">
          started {!isSameDay(bounds.from, now) && `${formatDay(bounds.from)}, `}
          <TimeOfDay ms={bounds.from} /> {zoneName(bounds.from)}
        </span>{" "}
        <Tags labels={tags} />
        {!live && <span class="incident-tag wide-only">Historical</span>}
      </div>
      <div class="page-actions">
        <Action label="Mute" class="button is-quiet wide-only" open={actions.mute} />
        <Action label="Resolve" class="button is-quiet wide-only" open={actions.resolve} />
        <Action label="Acknowledge" class="button wide-only" open={actions.acknowledge} />
        <MoreActions actions={actions} />
      </div>
    </div>
  );
}

function MoreActions({ actions }: { actions: Actions }) {
  const { confirm } = actions;

  return (
    <Menu label="More actions">
      <Action label="Acknowledge" class="narrow-only" open={actions.acknowledge} />
      <Action label="Resolve" class="narrow-only" open={actions.resolve} />
      <Action label="Mute" class="narrow-only" open={actions.mute} />
      <Action label="Export" open={actions.export} />
      <Action label="Copy for an assistant" open={actions.prompt} />
      {confirm.map((open, i) => (
        <Action
          key={i}
          label={confirm.length > 1 ? `Confirm suspect ${candidateLetter(i)}` : "Confirm cause"}
          open={open}
        />
      ))}
      <Action label="Correct cause" open={actions.correct} />
      <Action label="Mark as a false alarm" open={actions.falseAlarm} />
      <Action label="Mark as a duplicate" open={actions.duplicate} />
      <Action label="Add rule" open={actions.rule} />
    </Menu>
  );
}

function Action({ label, class: className, open }: { label: string; class?: string; open: (() => void) | undefined }) {
  if (!open) return null;

  return (
    <button type="button" class={className} onClick={open}>
      {label}
    </button>
  );
}
