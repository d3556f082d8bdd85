package threshold_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

func TestImplausibleThresholdCountsOnce(t *testing.T) {
	for th, want := range map[string]float64{
		"8": 2, "e666": 10, "ffff583a": 100_000, "ffffff": 1 << 24,
		"ffffff00000001": 1, "ffffffffffffff": 1, "ffffffffffffff;rv:ffffffffffffff": 1,
	} {
		state := []byte("ot=th:" + th)
		require.InEpsilon(t, want, threshold.ParseState(state).Threshold.AdjustedCount(), 1e-4, "span with %s", state)
		var u threshold.Upstream
		u.Add(state)
		incoming, _ := u.Resolve([16]byte{15: 1}) // below all of the thresholds
		require.InEpsilon(t, want, incoming.AdjustedCount(), 1e-4, "trace with %s", state)
	}
}

func TestOutgoingTraceState(t *testing.T) {
	traceID := [16]byte{1, 9: 0xd0}
	for _, c := range []struct{ name, root, span, decided, want string }{
		{"nothing sampled", "", "", "0", "ot=th:0"},
		{"derived randomness", "", "a=b", "01", "ot=th:01;rv:d7336d07056b0a,a=b"},
		{"consistent sampler", "ot=th:4", "", "8", "ot=th:8"},
		{"higher threshold is preserved", "ot=th:4", "ot=th:c", "8", "ot=th:c"},
		{"explicit randomness is copied", "ot=rv:90000000000000", "", "8", "ot=th:8;rv:90000000000000"},
		{"explicit randomness is preserved", "ot=rv:90000000000000", "ot=rv:a0000000000000", "8", "ot=th:8;rv:a0000000000000"},
		{"implausible threshold is replaced", "", "ot=th:ffffffffffffff", "0", "ot=th:0"},
		{"contradicting threshold is replaced", "", "ot=th:c;rv:10000000000000", "0", "ot=th:0;rv:10000000000000"},
	} {
		var u threshold.Upstream
		u.Add([]byte(c.root))
		u.Add([]byte(c.span))
		decided, err := threshold.Parse(c.decided)
		require.NoError(t, err)
		require.Equal(t, c.want, string(threshold.AppendState(nil, []byte(c.span), u.Outgoing(traceID, decided))), c.name)
	}
}
