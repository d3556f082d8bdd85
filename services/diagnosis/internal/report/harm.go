package report

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/errorgroup"
)

const (
	maxErrorGroups = 10
	// minSampledErrors is the number of errors below which a share is chance.
	minSampledErrors = 5
)

// impactOf converts the impact of an incident.
func impactOf(i *diagnosisv1.Incident, impact incident.Impact) *diagnosisv1.Impact {
	worst := impact.Worst
	out := &diagnosisv1.Impact{
		Summary: text(worst.String()), Requests: impact.Requests, FailedRequests: impact.Failed, SlowedRequests: impact.Slowed,
		OtherOperations: text(impact.OtherOperations()), Errors: groupErrors(impact.Errors(), FirstCause(i).GetErrorText()),
		Chart: cmp.Or(chartOf(impact.Chart()), evidenceChart(i)),
	}

	// The failures of background calls are not the failures of an entry.
	isOfRequests := worst.CountsRequests() && worst.Kind != detect.FailingWork && worst.Kind != detect.LostContext || worst.Kind == detect.Missing
	if !isOfRequests {
		return out
	}

	out.ServiceId = worst.ServiceID
	out.Operation = text(cmp.Or(worst.Operation, entity.ServiceName(worst.ServiceID)))
	out.Harm = string(worst.Kind)
	out.FailureRatio = impact.FailureRatio()

	if t := worst.Total; worst.Kind == detect.Slow && t.Timed > 0 {
		out.Delay = durationpb.New(time.Duration(max(0, t.Seconds-t.UsualSeconds) / t.Timed * float64(time.Second)))
	}

	return out
}

// chartOf returns nil if c is nil or has no points.
func chartOf(c *incident.Chart) *diagnosisv1.Chart {
	if c == nil || len(c.Points) == 0 {
		return nil
	}

	out := &diagnosisv1.Chart{Title: text(c.Title), Unit: c.Unit, Baseline: &c.Usual}
	if c.UsualHigh > c.UsualLow {
		out.UsualRange = &diagnosisv1.UsualRange{Low: c.UsualLow, High: c.UsualHigh}
	}

	for _, p := range c.Points {
		out.Points = append(out.Points, &diagnosisv1.ChartPoint{Time: timestamp(evidence.Time(p.Time)), Value: p.Value, Owners: p.Owners})
	}

	return out
}

// evidenceChart returns the first chart in the evidence for the cause, or nil.
func evidenceChart(i *diagnosisv1.Incident) *diagnosisv1.Chart {
	for _, e := range FirstCause(i).GetEvidence() {
		if e.GetChart() != nil {
			return e.GetChart()
		}
	}

	return nil
}

// groupErrors merges similar errors. Without any, it returns the typical error of the cause, if there is one.
func groupErrors(errors []alert.Error, typical string) (groups []*diagnosisv1.ErrorGroup) {
	errors = slices.DeleteFunc(errors, func(e alert.Error) bool { return e.Template == "" })

	if len(errors) == 0 && typical != "" {
		return []*diagnosisv1.ErrorGroup{{Pattern: errorgroup.Patterns([]string{typical})[typical], Share: 1, Typical: true}}
	}

	var messages []string
	for _, e := range errors {
		messages = append(messages, errorText(cmp.Or(e.Text, e.Template)))
	}

	var total, recentTotal float64

	patterns := errorgroup.Patterns(messages)
	counts, recentCounts := map[string]float64{}, map[string]float64{}

	for n, e := range errors {
		counts[patterns[messages[n]]] += e.Count
		recentCounts[patterns[messages[n]]] += e.Recent
		total += e.Count
		recentTotal += e.Recent
	}

	for _, pattern := range slices.Sorted(maps.Keys(counts)) {
		groups = append(groups, &diagnosisv1.ErrorGroup{
			Pattern: pattern, Typical: errorgroup.Covers(pattern, typical) || strings.Contains(typical, pattern),
			Share: max(errorShare(counts[pattern], total), errorShare(recentCounts[pattern], recentTotal)),
		})
	}

	slices.SortStableFunc(groups, func(a, b *diagnosisv1.ErrorGroup) int { return cmp.Compare(b.GetShare(), a.GetShare()) })

	return groups[:min(len(groups), maxErrorGroups)]
}

func errorShare(count, total float64) float64 {
	if count < minSampledErrors {
		return 0
	}

	return count / total
}
