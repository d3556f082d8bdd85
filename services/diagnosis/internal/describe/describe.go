// Package describe formats anomalies and causes for users.
package describe

import (
	"fmt"
	"strings"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

// LikelyCause returns the top cause of an incident if its probability is at least one half, or nil.
func LikelyCause(i *diagnosisv1.Incident) *diagnosisv1.Cause {
	if causes := i.GetCauses(); len(causes) > 0 && causes[0].GetConfidence() >= 0.5 {
		return causes[0]
	}
	return nil
}

// Headline returns a one-line summary of a cause.
func Headline(c *diagnosisv1.Cause) string { return c.GetService() + " " + condition(c.GetKind()) }

// condition returns the phrase that follows the service name in a headline.
func condition(kind diagnosisv1.CauseKind) string {
	switch kind {
	case diagnosisv1.CauseKind_CAUSE_KIND_SLOW:
		return "is slow"
	case diagnosisv1.CauseKind_CAUSE_KIND_FAILING:
		return "is failing"
	case diagnosisv1.CauseKind_CAUSE_KIND_CPU:
		return "is saturated"
	case diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST:
		return "is dropping trace context"
	case diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM:
		return "is retrying excessively"
	case diagnosisv1.CauseKind_CAUSE_KIND_OVERLOAD:
		return "is receiving more traffic"
	}
	return "is degraded"
}

// Anomaly returns a user-facing description of a.
func Anomaly(a *anomalyv1.Anomaly) string {
	verb := "rose"
	if a.GetDirection() == anomalyv1.Direction_DIRECTION_DOWN {
		verb = "fell"
	}
	return fmt.Sprintf("%s %s from %s to %s", seriesName(a.GetSeries()), verb, Value(a, a.GetExpected()), Value(a, a.GetValue()))
}

// seriesName returns the display name of a series.
func seriesName(s *anomalyv1.Series) string {
	l := s.GetLabels()
	names := map[string]string{
		cause.RequestRate: "request rate of %s", cause.ErrorRatio: "error ratio of %s", cause.Latency: "latency (p90) of %s",
		cause.SelfTime: "self time (p90) of %s", cause.OwnError: "ratio of errors originating in %s",
		cause.RootRatio: "ratio of requests without a parent at %s",
		cause.EdgeRate:  "call rate from %s to %s", cause.EdgeError: "error ratio of calls from %s to %s",
		cause.EdgeLatency: "latency (p90) of calls from %s to %s", cause.EdgeFanout: "calls per request from %s to %s",
		cause.EdgeTransit: "network and queueing time (p90) from %s to %s", cause.EdgeConnect: "connection wait (p90) from %s to %s",
		cause.TemplateRate: "log template rate of %s",
	}
	format, known := names[s.GetName()]
	switch {
	case !known:
		return s.GetName() + " of " + l["service"]
	case strings.Count(format, "%s") == 2:
		return fmt.Sprintf(format, l["client"], l["server"])
	}
	return fmt.Sprintf(format, l["service"])
}

// Value formats v in the unit of the anomaly's series.
func Value(a *anomalyv1.Anomaly, v float64) string {
	name := a.GetSeries().GetName()
	switch {
	case strings.HasSuffix(name, ".p90"):
		if v < 1 {
			return fmt.Sprintf("%.3g ms", v*1000)
		}
		return fmt.Sprintf("%.3g s", v)
	case strings.HasSuffix(name, ".ratio"), strings.HasSuffix(name, ".utilization"):
		return fmt.Sprintf("%.3g%%", v*100)
	case strings.HasSuffix(name, ".rate"):
		return fmt.Sprintf("%.3g/s", v)
	}
	return fmt.Sprintf("%.3g", v)
}
