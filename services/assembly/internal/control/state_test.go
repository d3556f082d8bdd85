package control

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestStateTransitions(t *testing.T) {
	legal := map[string]State{
		"create create_span": StateCreate, "create sample": StateSample, "sample propagate": StatePropagate,
		"propagate export": StateExport, "export terminate": StateTerminate,
	}
	for s := range StateTerminate + 2 {
		for e := range EventTerminate + 2 {
			next, err := s.Next(e)
			if want, ok := legal[s.String()+" "+e.String()]; ok {
				require.NoError(t, err)
				require.Equal(t, want, next)
				continue
			}
			require.Equal(t, s, next, "a rejected event must not change the state")
			require.Equal(t, &TransitionError{s, e}, err)
			require.ErrorContains(t, err, s.String())
			require.ErrorContains(t, err, e.String())
		}
	}
}

func TestEventsApplyOnceInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := StateCreate
		taken := map[Event]int{}
		for _, e := range rapid.SliceOf(rapid.Custom(func(t *rapid.T) Event { return Event(rapid.IntRange(0, 5).Draw(t, "event")) })).Draw(t, "events") {
			next, err := s.Next(e)
			if err == nil {
				taken[e]++
			}

			s = next
		}

		for e := EventSample; e <= EventTerminate; e++ {
			require.LessOrEqual(t, taken[e], 1)
			require.Equal(t, s >= State(e), taken[e] == 1)
		}
	})
}
