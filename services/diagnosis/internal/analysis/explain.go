package analysis

import (
	"fmt"
	"strings"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/describe"
)

// mechanism returns a clause that describes how a kind of fault produces its symptoms.
func mechanism(s *suspect) string {
	switch s.kind {
	case diagnosisv1.CauseKind_CAUSE_KIND_SLOW:
		if s.expect[cause.Symptom{Series: cause.SelfTime, Server: s.service}] == 0 {
			return "requests wait longer in the network or in a queue before it processes them"
		}
		return "its self time has increased, which delays its callers"
	case diagnosisv1.CauseKind_CAUSE_KIND_FAILING:
		return "errors originate in this service and propagate to its callers"
	case diagnosisv1.CauseKind_CAUSE_KIND_CPU:
		return "a resource is exhausted, so requests are queueing"
	case diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST:
		return "its callees start new traces instead of continuing the existing ones"
	case diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM:
		return "each incoming request triggers more outgoing calls than usual"
	case diagnosisv1.CauseKind_CAUSE_KIND_OVERLOAD:
		return "external load has increased and propagates to its dependencies"
	}
	return "it is the likely source of the anomalies"
}

// explain returns the user-facing explanation of a cause.
func explain(c *diagnosisv1.Cause, s *suspect, explained []*anomalyv1.Anomaly, missing int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s.", describe.Headline(c), mechanism(s))
	if len(explained) > 0 {
		fmt.Fprintf(&b, " This explains %s. Main evidence: %s", pluralize(len(explained), "anomaly", "anomalies"), describe.Anomaly(explained[0]))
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
