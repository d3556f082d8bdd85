package playbook

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// facts holds the input of selectors and expressions.
type facts struct {
	tenant   string
	cause    *diagnosisv1.Cause
	incident *diagnosisv1.Incident
}

func (f facts) serviceID() string { return cmp.Or(f.cause.GetServiceId(), f.cause.GetService()) }

// variables returns the values of the paths in expressions.
func (f facts) variables() map[string]any {
	return map[string]any{
		"tenant":            f.tenant,
		"cause.service":     f.cause.GetService(),
		"cause.service_id":  f.serviceID(),
		"cause.fault_type":  f.cause.GetFaultType(),
		"cause.mechanism":   mechanism(f.cause),
		"cause.confidence":  f.cause.GetConfidence(),
		"cause.tied":        f.cause.GetTied(),
		"cause.explanation": f.cause.GetExplanation(),
		"cause.error_text":  f.cause.GetErrorText(),
		"cause.version":     f.cause.GetVersion(),
		"cause.instances":   f.cause.GetInstances(),
		"cause.node":        f.cause.GetNode(),
		"cause.edited":      EditOf(f.incident, f.cause) != nil,
		"cause.restartable": RestartObstacle(f.incident, f.cause) == "",
		"incident.id":       f.incident.GetId(),
		"incident.title":    f.incident.GetTitle(),
		"incident.services": f.incident.GetServices(),
		"incident.start":    f.incident.GetStartTime().AsTime(),
		"incident.verdict":  strings.ToLower(strings.TrimPrefix(f.incident.GetVerdict().String(), "VERDICT_")),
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
		if len(allowed) == 0 {
			return
		}

		for _, v := range values {
			if slices.Contains(allowed, v) {
				met = append(met, fmt.Sprintf("%s is %s", name, values[0]))
				return
			}
		}

		unmet = append(unmet, fmt.Sprintf("%s is %s, not %s", name, values[0], strings.Join(allowed, " or ")))
	}

	switch {
	case slices.Contains(s.Tenants, tenant.All):
	case len(s.Tenants) > 0:
		oneOf("tenant", s.Tenants, f.tenant)
	case f.tenant != tenant.Default:
		unmet = append(unmet, fmt.Sprintf("tenant is %s, which match.tenants does not name", f.tenant))
	}

	oneOf("fault type", slices.Concat(s.FaultTypes, s.CustomFaultTypes), f.cause.GetFaultType())
	oneOf("mechanism", s.Mechanisms, mechanism(f.cause))
	oneOf("service", s.Services, f.serviceID(), f.cause.GetService())
	if c := f.cause.GetConfidence(); c < s.MinConfidence {
		unmet = append(unmet, fmt.Sprintf("confidence %.3g is below %g", c, s.MinConfidence))
	} else if s.MinConfidence > 0 {
		met = append(met, fmt.Sprintf("confidence %.3g is at least %g", c, s.MinConfidence))
	}

	if f.cause.GetTied() && !s.Ties {
		unmet = append(unmet, "the cause is tied with another")
	}

	return met, unmet
}
