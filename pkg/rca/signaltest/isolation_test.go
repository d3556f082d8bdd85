package signaltest

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

func TestDisconnectedSystemChangesNoIncident(t *testing.T) {
	const end, other = 600, ",namespace=other"

	rapid.Check(t, func(t *rapid.T) {
		// addShop adds a system with one fault, and returns the time of that.
		addShop := func(s *system, namespace string) evidence.Range {
			from := window * rapid.IntRange(40, 90).Draw(t, "from")
			to := min(end, from+window*rapid.IntRange(12, 60).Draw(t, "windows"))

			api := healthy("api" + namespace)
			faulty := rapid.SampledFrom([]service{api.slow(from, to), api.failing(0.5, from, to)}).Draw(t, "fault")

			s.chain(constant(10), healthy("web"+namespace), faulty)
			return evidence.Range{Start: at(from), End: at(to)}
		}

		s := newSystem(end)
		addShop(s, "")
		want := s.analyze()
		require.Len(t, want, 1)

		fault := addShop(s, other)
		known := incident.Known{
			Window:   evidence.Window{Fault: fault, Baseline: []evidence.Range{{Start: at(0), End: fault.Start}}},
			Entities: []string{"api" + other, "web" + other},
		}

		got := slices.DeleteFunc(s.analyze(known), func(i rca.Incident) bool { return strings.HasSuffix(i.Diagnosis.Causes[0].Entity, other) })
		require.Len(t, got, 1)
		require.Equal(t, want[0].Diagnosis.Causes[0].Title, got[0].Diagnosis.Causes[0].Title)
		require.Equal(t, want[0].Window, got[0].Window)
		require.Equal(t, want[0].Severity, got[0].Severity)
		require.Equal(t, want[0].Impact.Entities, got[0].Impact.Entities)
		require.Equal(t, want[0].Impact.Summary, got[0].Impact.Summary)
	})
}
