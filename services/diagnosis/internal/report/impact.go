package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/errorgroup"
)

// recentErrors is the last part of an incident, in which a new error has a share of its own.
const recentErrors = time.Minute

// maxNamedOperations limits the other harmed operations that are named.
const maxNamedOperations = 3

// sampledError is the error of a span in which a failure originates.
type sampledError struct {
	message  string
	isRecent bool
}

// errorGroups returns the errors that arise in the first cause of an incident. Without sampled ones, it
// returns the typical error of the cause, if there is one.
func errorGroups(s *evidence.Snapshot, in rca.Incident) []*diagnosisv1.ErrorGroup {
	if len(in.Diagnosis.Causes) == 0 {
		return nil
	}

	cause := &in.Diagnosis.Causes[0]
	typical := text(cause.ErrorText)
	sampled := sampleErrors(s, in, cause.Entity)

	if len(sampled) == 0 && typical != "" {
		return []*diagnosisv1.ErrorGroup{{Pattern: errorgroup.Patterns([]string{typical})[typical], Share: 1, Typical: true}}
	}

	var messages []string
	for _, e := range sampled {
		messages = append(messages, e.message)
	}

	patterns := errorgroup.Patterns(messages)
	counts, recentCounts, recent := map[string]int{}, map[string]int{}, 0

	for _, e := range sampled {
		counts[patterns[e.message]]++

		if e.isRecent {
			recentCounts[patterns[e.message]]++
			recent++
		}
	}

	var groups []*diagnosisv1.ErrorGroup
	for _, pattern := range slices.Sorted(maps.Keys(counts)) {
		groups = append(groups, &diagnosisv1.ErrorGroup{
			Pattern: pattern, Typical: errorgroup.Covers(pattern, typical) || strings.Contains(typical, pattern),
			Share: max(errorShare(float64(counts[pattern]), float64(len(sampled))), errorShare(float64(recentCounts[pattern]), float64(recent))),
		})
	}

	slices.SortStableFunc(groups, func(a, b *diagnosisv1.ErrorGroup) int { return cmp.Compare(b.GetShare(), a.GetShare()) })
	return groups[:min(len(groups), maxErrorGroups)]
}

// sampleErrors returns the errors of the failed spans of an entity, or of the calls to it, that have no failed child.
// It omits the requests to other entries, whose errors may belong to another incident.
func sampleErrors(s *evidence.Snapshot, in rca.Incident, id string) (sampled []sampledError) {
	fault := in.Window.Fault
	redacted := map[string]string{}

	for i := range s.Traces {
		t := &s.Traces[i]
		if !fault.Contains(t.Start) {
			continue
		}

		hasFailedChild := map[int]bool{}
		for j := range t.Spans {
			if t.Spans[j].Failed {
				hasFailedChild[t.Spans[j].Parent] = true
			}
		}

		if len(hasFailedChild) == 0 || isOtherRequest(s, in, t) {
			continue
		}

		for j := range t.Spans {
			span := &t.Spans[j]
			if !span.Failed || hasFailedChild[j] || span.Error == "" || span.Entity != id && span.Peer != id {
				continue
			}

			if redacted[span.Error] == "" {
				redacted[span.Error] = text(span.Error)
			}

			sampled = append(sampled, sampledError{redacted[span.Error], fault.End.Sub(t.Start) <= recentErrors})
		}
	}
	return sampled
}

// isOtherRequest reports whether the incident harms entries of the request ledger, and t has only other ones.
func isOtherRequest(s *evidence.Snapshot, in rca.Incident, t *evidence.Trace) bool {
	if worst := in.Impact.Worst; worst == nil || worst.Metric != nil {
		return false
	}

	isOther := false

	for i := range s.Entries {
		if entry := &s.Entries[i]; t.HasOperation(entry.Entity, entry.Operation) {
			if isHarmed(in, entry) {
				return false
			}

			isOther = true
		}
	}
	return isOther
}

// ContinueErrors replaces the errors of i with those of found, which is a later part of it, if that has any.
func ContinueErrors(i, found *diagnosisv1.Incident) {
	later := found.GetImpact().GetErrors()
	if len(later) == 0 || i.GetImpact() == nil {
		return
	}

	i.Impact.Errors = nil
	for _, group := range later {
		isTypical := errorgroup.Covers(group.GetPattern(), FirstCause(i).GetErrorText())
		i.Impact.Errors = append(i.Impact.Errors, &diagnosisv1.ErrorGroup{Pattern: group.GetPattern(), Share: group.GetShare(), Typical: isTypical})
	}
}

// otherOperations names the harmed operations besides the worst one. It returns "" if there are none, or unless the harm
// is read from the request ledger. That no harm was detected in an operation does not show that it has none.
func otherOperations(s *evidence.Snapshot, in rca.Incident) string {
	worst := in.Impact.Worst
	if worst == nil || worst.Metric != nil {
		return ""
	}

	var harmed []string

	for i := range s.Entries {
		if entry := &s.Entries[i]; entry.Name() != worst.Entry.Name() && isHarmed(in, entry) {
			harmed = append(harmed, entry.Name())
		}
	}

	if len(harmed) == 0 {
		return ""
	}

	if len(harmed) > maxNamedOperations {
		harmed = append(harmed[:maxNamedOperations], fmt.Sprintf("%d more", len(harmed)-maxNamedOperations))
	}
	return "Also harmed: " + strings.Join(harmed, ", ") + "."
}

func isHarmed(in rca.Incident, entry *evidence.Entry) bool {
	for _, e := range in.Episodes {
		if e.Harm != "" && e.Entity == entry.Entity && e.Operation == entry.Operation {
			return true
		}
	}
	return false
}
