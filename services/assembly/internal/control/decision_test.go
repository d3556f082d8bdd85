package control

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDecisionConflicts(t *testing.T) {
	for name, c := range map[string]struct {
		info DecisionInfo
		want Cause
	}{
		"as proposed":                       {DecisionInfo{Final: Drop, Proposed: Drop}, ""},
		"expired":                           {DecisionInfo{Proposed: Drop, Provisional: true}, ""},
		"no proposal":                       {DecisionInfo{Final: Drop}, ""},
		"different earlier decision":        {DecisionInfo{Final: Keep, Proposed: Drop}, EarlierDecision},
		"different proposal for late spans": {DecisionInfo{Final: Keep, Proposed: Drop, Late: true}, ""},
		"an error after a drop":             {DecisionInfo{Final: Drop, Late: true, Failed: true}, LateError},
		"an error after a keep":             {DecisionInfo{Final: Keep, Late: true, Failed: true}, ""},
		"an error in a dropped trace":       {DecisionInfo{Final: Drop, Failed: true}, ""},
		"an upgrade":                        {DecisionInfo{Final: Keep, Proposed: Keep, Late: true, Failed: true, Upgraded: true}, UpgradedDrop},
		"provisional decision confirmed":    {DecisionInfo{Final: Keep, Proposed: Keep, Provisional: true}, ""},
		"provisional decision overridden":   {DecisionInfo{Final: Keep, Proposed: Drop, Provisional: true, Late: true}, ProvisionalChanged},
		"unsampled trace kept":              {DecisionInfo{Final: Keep, Unsampled: true}, FlagAgainstDecision},
		"unsampled trace dropped":           {DecisionInfo{Final: Drop, Unsampled: true}, ""},
		"sampled trace dropped":             {DecisionInfo{Final: Drop}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			cause, detail := c.info.Conflict()
			require.Equal(t, c.want, cause)
			require.Equal(t, c.want == "", detail == "")
		})
	}
}
