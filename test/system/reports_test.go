package system

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/eval/reports"
	"github.com/triflow/triflow/test/harness/restcheck"
)

func TestReports(t *testing.T) {
	t.Parallel()

	fixed, err := reports.Load(filepath.Join("..", reports.FixedDir))
	require.NoError(t, err)
	require.NotEmpty(t, fixed)

	for _, r := range fixed {
		t.Run(r.Name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
			defer cancel()

			s := startAll(t, t.TempDir())
			require.NoError(t, r.Check(ctx, reports.Target{Gateway: s.rest, OTLPHTTP: s.otlpHTTP}, 2*time.Minute))
		})
	}
}

// measure returns the result of a check, or 0 while its query fails.
func (s *system) measure(check restcheck.Check) float64 {
	value, err := check.Measure(s.t.Context(), s.rest)
	if err != nil {
		s.t.Log(err)
	}
	return value
}
