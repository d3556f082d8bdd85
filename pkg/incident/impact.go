package incident

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
)

// maxNamedOperations limits the operations that Impact.OtherOperations names.
const maxNamedOperations = 3

// Impact is the harm of an incident.
type Impact struct {
	// Harms is the result of Group.Harms, and Worst the element that represents the incident.
	Harms []*Harm
	Worst *Harm
	// Requests counts the requests to the harmed entries, and Failed and Slowed the harmed requests beyond the usual ones.
	Requests, Failed, Slowed float64
}

// Impact returns the impact of a group, which must not be empty.
func (g Group) Impact() Impact {
	impact := Impact{Harms: g.Harms()}
	impact.Worst = slices.MaxFunc(impact.Harms, compareHarms)

	entries := slices.DeleteFunc(slices.Clone(g), func(a *alert.Alert) bool { return a.Class != detect.Entry || !countsRequests(a) })

	for _, service := range split(entries, func(a *alert.Alert) string { return a.ServiceID }) {
		var requests, failed, slowed float64

		for _, alerts := range split(service, func(a *alert.Alert) Key { return keyOf(a).Whole() }) {
			total := alerts.disjoint().sum()
			requests = max(requests, total.Requests)

			switch alerts[0].Kind {
			case detect.Failed, detect.Rejected, detect.Unanswered:
				failed += total.Excess()
			case detect.Slow:
				slowed += total.Excess()
			default:
			}
		}

		impact.Requests += max(requests, failed, slowed)
		impact.Failed += failed
		impact.Slowed += slowed
	}

	return impact
}

// compareHarms orders harms by ascending severity, and then by how directly users notice them.
func compareHarms(a, b *Harm) int {
	return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(a.directness(), b.directness()), cmp.Compare(a.Total.Excess(), b.Total.Excess()))
}

func (h *Harm) directness() int {
	switch {
	case !h.CountsRequests():
		return 0
	case h.Main.Class != detect.Entry:
		return 1
	case h.Kind == detect.Slow, h.Kind == detect.Degraded:
		return 2
	}

	return 3
}

// FailureRatio returns the share of the requests to the worst operation that have failed, whoever is charged for them. It is
// 0 for other kinds of harm.
func (i Impact) FailureRatio() float64 {
	if i.Worst.Kind != detect.Failed {
		return 0
	}

	total := detect.Tally{Requests: i.Worst.Total.Requests}
	for _, h := range i.byOwner() {
		total.Harmed += h.Total.Harmed
	}

	return total.Share()
}

// byOwner returns the worst harm, and the same harm of other owners.
func (i Impact) byOwner() (harms []*Harm) {
	for _, h := range i.Harms {
		key := h.Key
		key.OwnerID = i.Worst.OwnerID

		if key == i.Worst.Key {
			harms = append(harms, h)
		}
	}

	return harms
}

// OtherOperations names the harmed entries besides the worst operation in one sentence, or returns "".
func (i Impact) OtherOperations() string {
	var names []string

	for _, h := range i.Harms {
		isOther := h.Main.Class == detect.Entry && h.Operation != "" && h.Name() != i.Worst.Name()

		if isOther && h.CountsRequests() && !slices.Contains(names, h.Name()) {
			names = append(names, h.Name())
		}
	}

	if len(names) == 0 {
		return ""
	}
	if len(names) > maxNamedOperations {
		names = append(names[:maxNamedOperations], fmt.Sprintf("%d more", len(names)-maxNamedOperations))
	}

	return "Also affected: " + strings.Join(names, ", ") + "."
}

// Errors returns the messages of the failures. Without any, it returns the new error logs.
func (i Impact) Errors() []alert.Error {
	var failures, logs []alert.Error

	for _, h := range i.Harms {
		switch {
		case h.Kind == detect.NewErrorLog:
			logs = append(logs, h.Errors()...)
		case ClassOf(h.Main) == detect.Failed:
			failures = append(failures, h.Errors()...)
		}
	}

	if len(failures) == 0 {
		return logs
	}

	return failures
}

// Name returns the service and the operation, as in "web (POST /checkout)".
func (h *Harm) Name() string {
	if h.Operation == "" {
		return entity.ServiceName(h.ServiceID)
	}

	return entity.ServiceName(h.ServiceID) + " (" + h.Operation + ")"
}

// symptomFormats states the harms that count no requests and have no statement of their own.
var symptomFormats = map[detect.Kind]string{
	detect.Failed:      "Requests to %s fail.",
	detect.Rejected:    "Requests to %s are rejected.",
	detect.Unanswered:  "Requests to %s get no answer.",
	detect.Slow:        "Requests to %s are slow.",
	detect.Unfinished:  "Work of %s begins, but does not end.",
	detect.Missing:     "%s has fewer requests than usual.",
	detect.Silence:     "%s has stopped handling requests.",
	detect.StoppedWork: "Some work of %s has stopped.",
	detect.SkippedCall: "%s skips a call that it usually makes.",
	detect.MoreCalls:   "%s makes more calls than usual.",
}

// String states the harm in one sentence.
func (h *Harm) String() string {
	t := &h.Total

	switch {
	case h.Main.Statement != "":
		return h.Main.Statement
	case h.Kind == detect.NewErrorLog:
		return entity.ServiceName(h.ServiceID) + " logs a new error."
	case h.Kind == detect.LostTelemetry:
		return "The spans of " + entity.ServiceName(h.OwnerID) + " are missing."
	case !h.CountsRequests():
		return fmt.Sprintf(cmp.Or(symptomFormats[h.Kind], "%s behaves unusually."), h.Name())
	case h.Kind == detect.Slow && t.Timed > 0:
		const format = "%.0f %s took %s on average instead of %s."
		return fmt.Sprintf(format, t.Timed, h.subject(), phrase.Seconds(t.Mean()), phrase.Seconds(t.UsualMean()))
	}

	return fmt.Sprintf("%.0f of %.0f %s %s.", t.Harmed, t.Requests, h.subject(), h.outcome())
}

// subject names the requests of the harm.
func (h *Harm) subject() string {
	isClientMetric := h.Main.Metric != "" && h.Main.Peer.ID != ""
	isOfCalls := h.Main.Class == detect.Call || isClientMetric

	switch {
	case isOfCalls && h.OwnerID == h.ServiceID:
		return "calls from " + h.Name()
	case isOfCalls:
		return "calls from " + h.Name() + " to " + entity.ServiceName(h.OwnerID)
	case h.Main.Class == detect.Message:
		return "messages for " + h.Name()
	case h.Main.IsOfJobs():
		return "jobs of " + h.Name()
	}

	return "requests to " + h.Name()
}

// outcome completes a sentence whose subject is the harmed requests.
func (h *Harm) outcome() string {
	switch h.Kind {
	case detect.Unanswered:
		return "got no answer from their usual backend"
	case detect.Degraded:
		return "reported success although a call or step failed"
	case detect.Rejected:
		return "were rejected"
	case detect.Unfinished:
		return "left work unfinished"
	case detect.Slow:
		return "were slow"
	case detect.LostContext:
		return "lost the context of their trace"
	default:
		return "failed"
	}
}
