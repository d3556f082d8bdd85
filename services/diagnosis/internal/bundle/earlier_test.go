package bundle

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

func readBundle(t *testing.T, path string) *Bundle {
	t.Helper()

	data, err := os.ReadFile(path)
	require.NoError(t, err)

	b, err := Decode(data)
	require.NoError(t, err)

	return b
}

// Each file is the bundle of a time range of a simulated system, as format 9 has it.
func TestBundleOfEarlierFormatHasItsIncident(t *testing.T) {
	for name, want := range map[string]struct{ cause, faultType string }{
		"database-down": {"postgresql@postgres", "unavailable_dependency"},
		"pay-fails":     {"pay", "errors"},
		"pay-slow":      {"pay", "slow_code"},
	} {
		t.Run(name, func(t *testing.T) {
			records, err := readBundle(t, filepath.Join("testdata", name+".bundle")).Diagnose(knowledge.Default())
			require.NoError(t, err)
			require.Len(t, records, 1)

			cause := report.FirstCause(records[0].GetIncident())
			require.Equal(t, want.cause, cause.GetService())
			require.Equal(t, want.faultType, cause.GetFaultType())
		})
	}
}

func TestBundleOfFormat8HasItsIncident(t *testing.T) {
	b := readBundle(t, "../../../../pkg/cause/evidence/testdata/format8.bundle")

	records, err := b.Diagnose(knowledge.Default())
	require.NoError(t, err)
	require.Len(t, records, 1)
	require.Equal(t, "Requests fail in api", records[0].GetIncident().GetTitle())
}

// The file is the bundle of an incident of a simulated system. It has the alerts of its explanation as a gob stream.
func TestBundleWithAlertsKeepsItsCause(t *testing.T) {
	b := readBundle(t, "testdata/format10.bundle")
	b.Mask()

	exported, err := b.Encode()
	require.NoError(t, err)

	b, err = Decode(exported)
	require.NoError(t, err)

	records, err := b.Diagnose(knowledge.Default())
	require.NoError(t, err)
	require.Len(t, records, 1)

	cause := report.FirstCause(records[0].GetIncident())
	require.Equal(t, "web", cause.GetService())
	require.Equal(t, "down", cause.GetFaultType())
	require.NotEmpty(t, cause.GetEvidence())
}
