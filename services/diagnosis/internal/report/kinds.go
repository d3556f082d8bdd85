package report

import (
	"cmp"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// causeNames has the fault types whose name in the API differs.
var causeNames = map[knowledge.Kind]string{knowledge.Errors: "failing", knowledge.SlowCode: "slow", knowledge.LostContext: "context_lost"}

// enumValue returns the value of an API enum with a prefix and a lower-case name, or 0.
func enumValue[E ~int32, N ~string](values map[string]int32, prefix string, name N) E {
	return E(values[prefix+strings.ToUpper(string(name))])
}

// CauseKind returns the API kind of a fault type.
func CauseKind(k knowledge.Kind) diagnosisv1.CauseKind {
	if k == "" {
		k = knowledge.Unknown
	}
	if knowledge.Default().Fault(k) == nil {
		return diagnosisv1.CauseKind_CAUSE_KIND_CUSTOM
	}

	name := cmp.Or(causeNames[k], string(k))
	return enumValue[diagnosisv1.CauseKind](diagnosisv1.CauseKind_value, "CAUSE_KIND_", name)
}

// FaultType returns the built-in fault type of an API kind, or "".
func FaultType(k diagnosisv1.CauseKind) knowledge.Kind {
	for _, f := range knowledge.Default().Faults {
		if CauseKind(f.Kind) == k {
			return f.Kind
		}
	}
	return ""
}

// ChangeType returns the change kind of an API kind, or "".
func ChangeType(k diagnosisv1.ChangeKind) evidence.ChangeKind {
	return evidence.ChangeKind(incidentreport.EnumWord(k))
}
