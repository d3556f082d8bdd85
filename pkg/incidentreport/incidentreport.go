// Package incidentreport formats an incident or a diagnosis as Markdown, for tickets, postmortems and AI agents. It also
// has the phrases that reports share with messages and the CLI.
package incidentreport

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// NoBaselineTitle is the title of the diagnosis of a time range in which nothing can be compared with a baseline.
const NoBaselineTitle = "Too little telemetry in or before this time range"

// FrequentErrorShare is the share of the errors of an incident from which a group of them matters.
const FrequentErrorShare = 0.1

// DispositionPhrase returns "a false alarm" or "a duplicate of ID", or "" if d is nil.
func DispositionPhrase(d *diagnosisv1.Disposition) string {
	switch d.GetKind() {
	case diagnosisv1.DispositionKind_DISPOSITION_KIND_FALSE_ALARM:
		return "a false alarm"
	case diagnosisv1.DispositionKind_DISPOSITION_KIND_DUPLICATE:
		return "a duplicate of " + d.GetDuplicateOf()
	default:
		return ""
	}
}

// OtherErrors returns the patterns of the frequent errors of i to which its typical error does not belong.
func OtherErrors(i *diagnosisv1.Incident) (patterns []string) {
	for _, group := range i.GetImpact().GetErrors() {
		if !group.GetTypical() && group.GetShare() >= FrequentErrorShare {
			patterns = append(patterns, group.GetPattern())
		}
	}
	return patterns
}

// RecoveryPrefix precedes the title of a plan in the timeline event about its verified recovery.
const RecoveryPrefix = "Recovery verified: "

// StepLabel returns the label of the next step. After a fix, the step must not ask for it again.
func StepLabel(i *diagnosisv1.Incident) string {
	isRecovery := func(e *diagnosisv1.TimelineEvent) bool {
		return e.GetKind() == diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_REMEDIATION && strings.HasPrefix(e.GetDescription(), RecoveryPrefix)
	}

	isFixed := slices.ContainsFunc(i.GetTimeline(), isRecovery) || incidentview.Of(i).GetEnding() != ""

	if i.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED && isFixed {
		return "If it returns"
	}

	return "Next step"
}

// NextSteps returns the checks and mitigations for the cause that a user stated, or else for the first cause.
func NextSteps(i *diagnosisv1.Incident) (steps []string) {
	isCorrected := i.GetFeedback() != nil && !i.GetFeedback().GetConfirmed()
	if !isCorrected && len(i.GetCauses()) > 0 {
		return i.GetCauses()[0].GetNextSteps()
	}

	for _, step := range i.GetFeedback().GetSteps() {
		steps = append(steps, step.GetText())
	}
	return steps
}

// FormatTime formats t in UTC and RFC 3339 format.
func FormatTime(t *timestamppb.Timestamp) string { return t.AsTime().Format(time.RFC3339) }

// EnumWord returns the name of an enum value in lower case, without the prefix of its type. It returns
// "" for the zero value, whose name must be that prefix followed by UNSPECIFIED.
func EnumWord(value protoreflect.Enum) string {
	if value.Number() == 0 {
		return ""
	}

	zero := value.Descriptor().Values().ByNumber(0)
	prefix := strings.TrimSuffix(string(zero.Name()), "UNSPECIFIED")
	return strings.ToLower(strings.TrimPrefix(fmt.Sprint(value), prefix))
}

// OutrankingOperation returns the operation that determines the severity because it is more important than the one
// with the worst harm, or nil.
func OutrankingOperation(in *diagnosisv1.Incident) *diagnosisv1.HarmedOperation {
	all := in.GetHarmedOperations()

	for _, op := range all {
		isWorst := op.GetServiceId() == in.GetImpact().GetServiceId() && op.GetOperation() == in.GetImpact().GetOperation()
		if isWorst && op.GetImportance() != in.GetImportance() && all[0].GetSummary() != "" {
			return all[0]
		}
	}
	return nil
}
