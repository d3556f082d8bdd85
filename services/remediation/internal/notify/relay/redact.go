package relay

import (
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/notification/event"
)

// Redacted returns a copy of s without the text that may quote telemetry. The next snapshot describes
// the open incidents again.
func (s State) Redacted() State {
	out := State{Records: map[string]record{}}

	for id, r := range s.Records {
		r.Incident = redactIncident(r.Incident)
		out.Records[id] = r
	}

	for _, a := range s.Alerts {
		a.Event.Incident = redactIncident(a.Event.Incident)
		a.Event.NewAlerts = nil
		a.Event.Errors = nil
		out.Alerts = append(out.Alerts, a)
	}

	return out
}

func redactIncident(in event.Incident) event.Incident {
	in.Title = result.WithoutQuote(in.Title)
	in.Cause = event.Cause{Fault: in.Cause.Fault, Confidence: in.Cause.Confidence, Tied: in.Cause.Tied}
	in.Alerts = nil
	in.Facts = nil
	in.ReopenReason = ""
	in.View = event.View{}

	return in
}
