package reports

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/harness/restcheck"
)

func TestCausesAreScoredAndIncidentsAreTested(t *testing.T) {
	var response any
	require.NoError(t, json.Unmarshal([]byte(`{"incidents": [{"title": "web fails", "severity": "WARNING", "causes": [{"service": "web"}]}]}`), &response))

	for _, tc := range []struct {
		name, expectation string
		wantFailed        string
	}{
		{name: "right cause", expectation: `{"where": {"causes.0.service": "web"}, "min": 1}`, wantFailed: "[]"},
		{name: "wrong cause", expectation: `{"where": {"causes.0.service": "db"}, "min": 1}`, wantFailed: "[score]"},
		{name: "wrong title", expectation: `{"field": "title", "reduce": "list", "equals": ["db fails"]}`, wantFailed: "[score]"},
		{name: "forbidden cause", expectation: `{"where": {"causes.0.service": "web"}, "equals": 0}`, wantFailed: "[score]"},
		{name: "missing page", expectation: `{"where": {"causes.0.service": "web", "severity": "CRITICAL"}, "min": 1}`, wantFailed: "[score test]"},
		{name: "wrong count", expectation: `{"equals": 2}`, wantFailed: "[test]"},
		{name: "forbidden incident", expectation: `{"field": "title", "reduce": "list", "equals": []}`, wantFailed: "[test]"},
		{name: "forbidden page", expectation: `{"where": {"causes.0.service": "web", "severity": "WARNING"}, "equals": 0}`, wantFailed: "[test]"},
	} {
		e := restcheck.Check{Get: "/api/v1/incidents", Items: "incidents.*", Reduce: "count"}
		require.NoError(t, json.Unmarshal([]byte(tc.expectation), &e))

		var failed []string

		for _, check := range verify(e, response) {
			if !check.Passed {
				failed = append(failed, string(check.Kind))
			}
		}

		assert.Equal(t, tc.wantFailed, fmt.Sprint(failed), tc.name)
	}
}
