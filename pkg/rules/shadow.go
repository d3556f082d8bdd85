package rules

import (
	"fmt"
	"slices"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Warnings has a sentence for each importance or team that can never apply, because its rule lacks a pattern, or because
// one earlier rule sets it for the same operations. It does not detect a rule that only several earlier rules cover together.
func (l List) Warnings() (warnings []string) {
	outputs := []struct {
		name  string
		value func(*diagnosisv1.Rule) string
	}{
		{"importance", importanceOf},
		{"team", (*diagnosisv1.Rule).GetTeam},
	}

	for i, r := range l {
		if lowersByOmission(r) {
			const format = `The %s importance of rule %d does not apply, because the rule has no pattern. To lower every incident, set its service to "*".`
			warnings = append(warnings, fmt.Sprintf(format, r.GetImportance(), i+1))
		}

		for _, output := range outputs {
			at := slices.IndexFunc(l[:i], func(earlier *diagnosisv1.Rule) bool { return output.value(earlier) != "" && covers(earlier, r) })
			if at >= 0 && output.value(r) != "" {
				const format = "The %s of rule %d never applies, because rule %d sets it first. Put the more specific rule first."
				warnings = append(warnings, fmt.Sprintf(format, output.name, i+1, at+1))
			}
		}
	}

	return warnings
}

// covers reports whether a matches every target and log message that b matches. The patterns of b are matched as text, because
// only a wildcard of a can match a wildcard of b.
func covers(a, b *diagnosisv1.Rule) bool {
	if (a.GetLog() == "") != (b.GetLog() == "") {
		return false
	}

	namespace := orAll(b.GetNamespace())
	patterns := Target{
		Environment: orAll(b.GetEnvironment()), ServiceNamespace: namespace, KubernetesNamespace: namespace,
		Service: orAll(b.GetService()), Route: orAll(b.GetRoute()),
	}

	return matches(a, patterns) && Match(a.GetLog(), b.GetLog())
}
