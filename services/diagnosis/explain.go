package diagnosis

import (
	"fmt"
	"strings"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

// headline returns a one-line summary of a cause.
func headline(c *diagnosisv1.Cause) string { return c.GetService() + " " + condition(c.GetKind()) }

// condition returns the phrase that follows the service name in a headline.
func condition(kind diagnosisv1.CauseKind) string {
	switch kind {
	case diagnosisv1.CauseKind_CAUSE_KIND_SLOW:
		return "is slow"
	case diagnosisv1.CauseKind_CAUSE_KIND_FAILING:
		return "is failing"
	case diagnosisv1.CauseKind_CAUSE_KIND_SATURATED:
		return "is saturated"
	case diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST:
		return "is dropping trace context"
	case diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM:
		return "is retrying excessively"
	case diagnosisv1.CauseKind_CAUSE_KIND_TRAFFIC:
		return "is receiving more traffic"
	}
	return "is degraded"
}

// mechanism returns a clause that describes how a kind of fault produces its symptoms.
func mechanism(kind diagnosisv1.CauseKind) string {
	switch kind {
	case diagnosisv1.CauseKind_CAUSE_KIND_SLOW:
		return "its self time has increased, which delays its callers"
	case diagnosisv1.CauseKind_CAUSE_KIND_FAILING:
		return "errors originate in this service and propagate to its callers"
	case diagnosisv1.CauseKind_CAUSE_KIND_SATURATED:
		return "a resource is exhausted, so requests are queueing"
	case diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST:
		return "its callees start new traces instead of continuing the existing ones"
	case diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM:
		return "each incoming request triggers more outgoing calls than usual"
	case diagnosisv1.CauseKind_CAUSE_KIND_TRAFFIC:
		return "external load has increased and propagates to its dependencies"
	}
	return "it is the likely source of the anomalies"
}

// explain returns the user-facing explanation of a cause.
func explain(s *suspect, explained []*anomalyv1.Anomaly, missing int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s: %s.", s.service, condition(s.kind), mechanism(s.kind))
	if len(explained) > 0 {
		fmt.Fprintf(&b, " This explains %s. Main evidence: %s", pluralize(len(explained), "anomaly", "anomalies"), describeAnomaly(explained[0]))
		if missing > 0 {
			fmt.Fprintf(&b, ". %s not observed", pluralize(missing, "expected symptom was", "expected symptoms were"))
		}
		b.WriteString(".")
	}
	return b.String()
}

func pluralize(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// describeAnomaly returns a user-facing description of a.
func describeAnomaly(a *anomalyv1.Anomaly) string {
	verb := "rose"
	if a.GetDirection() == anomalyv1.Direction_DIRECTION_DOWN {
		verb = "fell"
	}
	return fmt.Sprintf("%s %s from %s to %s", describeSeries(a.GetSeries()), verb, formatValue(a, a.GetExpected()), formatValue(a, a.GetValue()))
}

// describeSeries returns the display name of a series.
func describeSeries(s *anomalyv1.Series) string {
	l := s.GetLabels()
	names := map[string]string{
		cause.RequestRate: "request rate of %s", cause.ErrorRatio: "error ratio of %s", cause.Latency: "latency (p90) of %s",
		cause.SelfTime: "self time (p90) of %s", cause.OwnError: "ratio of errors originating in %s",
		cause.RootRatio: "ratio of requests without a parent at %s",
		cause.EdgeRate:  "call rate from %s to %s", cause.EdgeError: "error ratio of calls from %s to %s",
		cause.EdgeLatency: "latency (p90) of calls from %s to %s", cause.EdgeFanout: "calls per request from %s to %s",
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

// formatValue formats v in the unit of the anomaly's series.
func formatValue(a *anomalyv1.Anomaly, v float64) string {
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
