package threshold_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

func TestParseState(t *testing.T) {
	for state, want := range map[string]threshold.State{
		"":                                    {},
		"vendor=x,other=th:8":                 {},
		"ot=th:c":                             {Threshold: 0xc << 52, HasThreshold: true},
		"a=b, ot=rv:6e6d1a75832a2f;th:0 ,c=d": {Randomness: 0x6e6d1a75832a2f, HasRandomness: true, HasThreshold: true},
		"ot=th:C;rv:6e":                       {},
		"ot=th:;x;rv":                         {},
		"ot=th:8,ot=th:c":                     {Threshold: 8 << 52, HasThreshold: true},
	} {
		require.Equal(t, want, threshold.ParseState([]byte(state)), state)
	}
}

func TestAppendStatePreservesOtherMembers(t *testing.T) {
	for state, want := range map[string]string{
		"":        "ot=th:fd70a",
		"a=b,c=d": "ot=th:fd70a,a=b,c=d",
		"a=b, ot=rv:6e6d1a75832a2f;th:8;z:1 ,c=d": "ot=th:fd70a;rv:6e6d1a75832a2f;z:1,a=b,c=d",
		strings.Repeat("a=b,", 32):                "ot=th:fd70a" + strings.Repeat(",a=b", 31),
	} {
		require.Equal(t, want, string(threshold.AppendState(nil, []byte(state), threshold.State{Threshold: 0xfd70a << 36})), state)
	}
}

func TestStateRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state := rapid.StringMatching(`([a-z]{1,3}=[a-z:;]{0,8},){0,4}(ot=(rv:[0-9a-f]{14};)?th:[0-9a-f]{1,14})?(,[a-z]=1)?`).Draw(t, "state")
		want := threshold.ParseState([]byte(state))
		want.Threshold, want.HasThreshold = threshold.Threshold(rapid.Uint64Range(0, uint64(threshold.MaxIncoming)).Draw(t, "threshold")), true
		require.Equal(t, want, threshold.ParseState(threshold.AppendState(nil, []byte(state), threshold.State{Threshold: want.Threshold})))
	})
}

func TestAppendStateReplacesRandomness(t *testing.T) {
	s := threshold.State{Threshold: 1 << 55, Randomness: 0xc0ffee, HasRandomness: true, HasThreshold: true}
	got := threshold.AppendState(nil, []byte("a=1,ot=rv:00000000000001;x:y"), s)
	require.Equal(t, "ot=th:8;rv:00000000c0ffee;x:y,a=1", string(got))
	require.Equal(t, s, threshold.ParseState(got))
}
