package rca

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestOperationThatJoinsAnAlertLateHasItsOwnOnset(t *testing.T) {
	start := evidence.Time(time.Hour.Milliseconds())
	fault := evidence.Range{Start: start, End: start.Add(time.Hour)}
	late := start.Add(baseline.MaxSpread + time.Second)

	for name, c := range map[string]struct{ since, want evidence.Time }{
		"unknown":                {0, start},
		"while the harm spreads": {start.Add(baseline.MaxSpread), start},
		"later":                  {late, late},
		"after the fault":        {fault.End, start},
	} {
		s := share{since: c.since}
		s.Window.Fault = fault

		assert.Equal(t, evidence.Range{Start: c.want, End: fault.End}, s.period(), name)
	}
}
