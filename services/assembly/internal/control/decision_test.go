package control

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDecisionConflicts(t *testing.T) {
	for name, c := range map[string]struct {
		info Ruling
		want Cause
	}{
		"as proposed":                       {Ruling{Stands: Drop, Proposed: Drop}, ""},
		"expired":                           {Ruling{Proposed: Drop, Provisional: true}, ""},
		"no proposal":                       {Ruling{Stands: Drop}, ""},
		"different earlier decision":        {Ruling{Stands: Keep, Proposed: Drop}, EarlierDecision},
		"different proposal for late spans": {Ruling{Stands: Keep, Proposed: Drop, Late: true}, ""},
		"an error after a drop":             {Ruling{Stands: Drop, Late: true, Failed: true}, LateError},
		"an error after a keep":             {Ruling{Stands: Keep, Late: true, Failed: true}, ""},
		"an error in a dropped trace":       {Ruling{Stands: Drop, Failed: true}, ""},
		"an upgrade":                        {Ruling{Stands: Keep, Proposed: Keep, Late: true, Failed: true, Upgraded: true}, UpgradedDrop},
		"provisional decision confirmed":    {Ruling{Stands: Keep, Proposed: Keep, Provisional: true}, ""},
		"provisional decision overridden":   {Ruling{Stands: Keep, Proposed: Drop, Provisional: true, Late: true}, ProvisionalChanged},
		"unsampled trace kept":              {Ruling{Stands: Keep, Unsampled: true}, FlagAgainstDecision},
		"unsampled trace dropped":           {Ruling{Stands: Drop, Unsampled: true}, ""},
		"sampled trace dropped":             {Ruling{Stands: Drop}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			cause, detail := c.info.Conflict()
			require.Equal(t, c.want, cause)
			require.Equal(t, c.want == "", detail == "")
		})
	}
}
