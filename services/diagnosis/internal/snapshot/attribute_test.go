package snapshot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

func TestDatabaseThatOnlyClientMetricsNameCanBeTheCause(t *testing.T) {
	const first, onset, last = 1_800_000_000, 1_800_000_900, 1_800_001_200

	step := func(name, unit string, attributes attrs, before, after float64) Series {
		stored := &evidencev1.Series{Resource: &resource{ServiceId: "cart"}, Name: name, Unit: unit, Attributes: attributes}
		s := series(evidencev1.Source_SOURCE_METRICS, stored, first, last, 15)

		for i, at := range s.Times {
			s.Counts[i] = 60
			s.Values[i] = before

			if at > onset*1000 {
				s.Values[i] = after
			}
		}
		return s
	}

	for name, test := range map[string]struct {
		querySeconds float64
		want         string
	}{
		"slow queries": {querySeconds: 0.9, want: "postgresql@db"},
		"slow code":    {querySeconds: 0.005, want: "cart"},
	} {
		t.Run(name, func(t *testing.T) {
			in := Input{Range: evidence.Range{Start: first * 1000, End: last * 1000}, Complete: last * 1000, Series: []Series{
				step("http.server.request.duration", "s", attrs{"http.response.status_code": "200"}, 0.02, 1),
				step("db.client.operation.duration", "s", attrs{"db.system.name": "postgresql", "server.address": "db"}, 0.005, test.querySeconds),
			}}

			incidents := rca.Analyze(Build(&in), rca.Model{})
			require.Len(t, incidents, 1)
			require.Equal(t, test.want, incidents[0].Diagnosis.Causes[0].Entity)
		})
	}
}
