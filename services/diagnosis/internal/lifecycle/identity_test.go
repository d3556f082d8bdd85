package lifecycle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func TestConcurrentFaultsWithACommonSymptomAreTwoIncidents(t *testing.T) {
	inMetrics := func(f rca.Incident) rca.Incident {
		f.Episodes = []symptom.Episode{
			{Kind: symptom.Errors, Entity: "web", Range: f.Window.Fault},
			{Kind: symptom.Errors, Entity: f.Diagnosis.Causes[0].Entity, Range: f.Window.Fault},
		}

		return f
	}

	got := apply(
		live(160, inMetrics(ongoing("a", 100, 160))),
		live(280, inMetrics(ongoing("a", 100, 280))),
		live(340, inMetrics(ongoing("a", 100, 340)), inMetrics(ongoing("b", 220, 340))),
		live(460, inMetrics(ended("a", 100, 340)), inMetrics(ongoing("b", 220, 460))),
		live(640, inMetrics(ended("a", 100, 340)), inMetrics(ended("b", 220, 520))),
	)
	require.Equal(t, []string{"160 opened, 460 resolved: a", "340 opened, 640 resolved: b"}, got)
}
