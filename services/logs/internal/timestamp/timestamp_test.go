package timestamp

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

var received = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func TestResolveUsesFirstPlausibleTime(t *testing.T) {
	at := func(t time.Time) uint64 { return uint64(t.UnixNano()) }
	observed := received.Add(-time.Second)
	for name, c := range map[string]struct {
		event, observed uint64
		want            Resolved
	}{
		"event time":               {at(received.Add(-time.Minute)), at(observed), Resolved{At: received.Add(-time.Minute)}},
		"observed time only":       {0, at(observed), Resolved{At: observed}},
		"no timestamps":            {0, 0, Resolved{At: received}},
		"seconds for nanos":        {uint64(received.Unix()), at(observed), Resolved{At: observed, BadEvent: true}},
		"milliseconds for nanos":   {uint64(received.UnixMilli()), at(observed), Resolved{At: observed, BadEvent: true}},
		"microseconds for nanos":   {uint64(received.UnixMicro()), 0, Resolved{At: received, BadEvent: true}},
		"ticks since 1601":         {uint64(received.Unix()+11644473600) * 1e7, 0, Resolved{At: received, BadEvent: true}},
		"ticks since year 1":       {uint64(received.Unix()+62135596800) * 1e7, 0, Resolved{At: received, BadEvent: true}},
		"nanos since 2001":         {at(received) - 978307200e9, 0, Resolved{At: received, BadEvent: true}},
		"year 2200":                {7258118400000000000, at(observed), Resolved{At: observed, BadEvent: true}},
		"negative and no observed": {math.MaxUint64, 0, Resolved{At: received, BadEvent: true}},
		"both implausible":         {1, 2, Resolved{At: received, BadEvent: true, BadObserved: true}},
		"observed implausible":     {at(received), 2, Resolved{At: received, BadObserved: true}},
		"an hour ahead":            {at(received.Add(time.Hour)), 0, Resolved{At: received.Add(time.Hour)}},
		"two days ahead":           {at(received.Add(48 * time.Hour)), 0, Resolved{At: received, BadEvent: true}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, Times{c.event, c.observed}.Resolve(received))
		})
	}
}

func TestResolvedTimeIsAlwaysPlausible(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := Times{rapid.Uint64().Draw(t, "own"), rapid.Uint64().Draw(t, "observed")}.Resolve(received)
		require.False(t, f.At.Year() < 2000 || f.At.After(received.Add(maxAhead)), f.At)
	})
}
