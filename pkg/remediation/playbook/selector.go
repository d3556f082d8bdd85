package playbook

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rca/knowledge"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// facts holds the variables of expressions.
type facts struct {
	tenant   string
	cause    causeFacts
	incident incidentFacts
}

type causeFacts struct {
	Service     string   `cel:"service"`
	ServiceID   string   `cel:"service_id"`
	FaultType   string   `cel:"fault_type"`
	Mechanism   string   `cel:"mechanism"`
	Confidence  float64  `cel:"confidence"`
	Tied        bool     `cel:"tied"`
	Explanation string   `cel:"explanation"`
	ErrorText   string   `cel:"error_text"`
	Version     string   `cel:"version"`
	Instances   []string `cel:"instances"`
	Node        string   `cel:"node"`
}

type incidentFacts struct {
	ID       string    `cel:"id"`
	Title    string    `cel:"title"`
	Verdict  string    `cel:"verdict"`
	Services []string  `cel:"services"`
	Start    time.Time `cel:"start"`
}

func newFacts(tenant string, in *diagnosisv1.Incident, c *diagnosisv1.Cause) facts {
	return facts{
		tenant: tenant,
		cause: causeFacts{
			Service: c.GetService(), ServiceID: cmp.Or(c.GetServiceId(), c.GetService()), FaultType: c.GetFaultType(), Mechanism: mechanism(c),
			Confidence: c.GetConfidence(), Tied: c.GetTied(), Explanation: c.GetExplanation(), ErrorText: c.GetErrorText(),
			Version: c.GetVersion(), Instances: c.GetInstances(), Node: c.GetNode(),
		},
		incident: incidentFacts{
			ID: in.GetId(), Title: in.GetTitle(), Services: in.GetServices(), Start: in.GetStartTime().AsTime(),
			Verdict: strings.ToLower(strings.TrimPrefix(in.GetVerdict().String(), "VERDICT_")),
		},
	}
}

// mechanism returns the name of the cause's mechanism in the knowledge base.
func mechanism(c *diagnosisv1.Cause) string {
	switch m := c.GetMechanism(); m {
	case c.GetKind(), diagnosisv1.CauseKind_CAUSE_KIND_UNSPECIFIED:
		return c.GetFaultType()
	case diagnosisv1.CauseKind_CAUSE_KIND_SLOW:
		return string(knowledge.SlowCode)
	case diagnosisv1.CauseKind_CAUSE_KIND_FAILING:
		return string(knowledge.Errors)
	case diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST:
		return string(knowledge.LostContext)
	default:
		return strings.ToLower(strings.TrimPrefix(m.String(), "CAUSE_KIND_"))
	}
}

// selector is the match field of a playbook.
type selector struct {
	FaultTypes       []string `yaml:"fault_types"`
	CustomFaultTypes []string `yaml:"custom_fault_types"`
	Mechanisms       []string `yaml:"mechanisms"`
	Services         []string `yaml:"services"`
	Tenants          []string `yaml:"tenants"`
	MinConfidence    float64  `yaml:"min_confidence"`
	Ties             bool     `yaml:"ties"`
}

// evaluate describes the conditions that f meets and those that it does not.
func (s selector) evaluate(f facts) (met, unmet []string) {
	oneOf := func(name string, allowed []string, values ...string) {
		switch {
		case len(allowed) == 0:
		case slices.ContainsFunc(values, func(v string) bool { return slices.Contains(allowed, v) }):
			met = append(met, fmt.Sprintf("%s is %s", name, values[0]))
		default:
			unmet = append(unmet, fmt.Sprintf("%s is %s, not %s", name, values[0], strings.Join(allowed, " or ")))
		}
	}
	oneOf("tenant", s.Tenants, f.tenant)
	oneOf("fault type", slices.Concat(s.FaultTypes, s.CustomFaultTypes), f.cause.FaultType)
	oneOf("mechanism", s.Mechanisms, f.cause.Mechanism)
	oneOf("service", s.Services, f.cause.ServiceID, f.cause.Service)
	if c := f.cause.Confidence; c < s.MinConfidence {
		unmet = append(unmet, fmt.Sprintf("confidence %.3g is below %g", c, s.MinConfidence))
	} else if s.MinConfidence > 0 {
		met = append(met, fmt.Sprintf("confidence %.3g is at least %g", c, s.MinConfidence))
	}
	if f.cause.Tied && !s.Ties {
		unmet = append(unmet, "the cause is tied with another")
	}
	return met, unmet
}
