package logstore

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

var receivedAt = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func TestResolveUsesFirstPlausibleTime(t *testing.T) {
	at := func(t time.Time) uint64 { return uint64(t.UnixNano()) }
	observed := receivedAt.Add(-time.Second)
	for name, c := range map[string]struct {
		event, observed uint64
		want            ResolvedTime
	}{
		"event time":               {at(receivedAt.Add(-time.Minute)), at(observed), ResolvedTime{At: receivedAt.Add(-time.Minute)}},
		"observed time only":       {0, at(observed), ResolvedTime{At: observed}},
		"no timestamps":            {0, 0, ResolvedTime{At: receivedAt}},
		"seconds for nanos":        {uint64(receivedAt.Unix()), at(observed), ResolvedTime{At: observed, BadEvent: true}},
		"milliseconds for nanos":   {uint64(receivedAt.UnixMilli()), at(observed), ResolvedTime{At: observed, BadEvent: true}},
		"microseconds for nanos":   {uint64(receivedAt.UnixMicro()), 0, ResolvedTime{At: receivedAt, BadEvent: true}},
		"ticks since 1601":         {uint64(receivedAt.Unix()+11644473600) * 1e7, 0, ResolvedTime{At: receivedAt, BadEvent: true}},
		"ticks since year 1":       {uint64(receivedAt.Unix()+62135596800) * 1e7, 0, ResolvedTime{At: receivedAt, BadEvent: true}},
		"nanos since 2001":         {at(receivedAt) - 978307200e9, 0, ResolvedTime{At: receivedAt, BadEvent: true}},
		"year 2200":                {7258118400000000000, at(observed), ResolvedTime{At: observed, BadEvent: true}},
		"negative and no observed": {math.MaxUint64, 0, ResolvedTime{At: receivedAt, BadEvent: true}},
		"both implausible":         {1, 2, ResolvedTime{At: receivedAt, BadEvent: true, BadObserved: true}},
		"observed implausible":     {at(receivedAt), 2, ResolvedTime{At: receivedAt, BadObserved: true}},
		"an hour ahead":            {at(receivedAt.Add(time.Hour)), 0, ResolvedTime{At: receivedAt.Add(time.Hour)}},
		"two days ahead":           {at(receivedAt.Add(48 * time.Hour)), 0, ResolvedTime{At: receivedAt, BadEvent: true}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, Times{c.event, c.observed}.Resolve(receivedAt))
		})
	}
}

func TestResolvedTimeIsAlwaysPlausible(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := Times{rapid.Uint64().Draw(t, "own"), rapid.Uint64().Draw(t, "observed")}.Resolve(receivedAt)
		require.False(t, f.At.Year() < 2000 || f.At.After(receivedAt.Add(maxAhead)), f.At)
	})
}
