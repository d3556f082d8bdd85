package livetraces

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPacerDelaysOnlyLargeBacklogs(t *testing.T) {
	const batches, step = 1000, 100 * time.Millisecond
	limits := &Limits{TraceIdleTimeout: 6 * time.Second, MaxPendingBytes: 256 << 20}

	for name, c := range map[string]struct {
		// ages are the initial ages of the senders' timestamps. The senders take turns.
		ages      []time.Duration
		interval  time.Duration
		sizeBytes int64
		want      time.Duration
	}{
		"live traffic":   {ages: []time.Duration{0}, interval: step, sizeBytes: 50 << 20},
		"skewed clocks":  {ages: []time.Duration{time.Hour, 2 * time.Hour, time.Minute, -time.Hour}, interval: step, sizeBytes: 50 << 20},
		"small backlog":  {ages: []time.Duration{time.Hour}, interval: time.Millisecond, sizeBytes: 1 << 10},
		"large backlog":  {ages: []time.Duration{time.Hour}, sizeBytes: 1 << 20, want: batches * step / maxSpeedup},
		"medium backlog": {ages: []time.Duration{time.Hour}, sizeBytes: 32 << 10, want: 6 * time.Second},
	} {
		var p pacer
		var delayed time.Duration
		start := time.Unix(1e9, 0)

		for i := range batches {
			now := start.Add(time.Duration(i)*c.interval + delayed)
			end := start.Add(time.Duration(i)*step - c.ages[i%len(c.ages)])
			delay := p.delay(now.UnixNano(), end.UnixNano(), c.sizeBytes, limits)
			require.Less(t, delay, limits.TraceIdleTimeout/4, name)

			delayed += delay
		}
		require.InDelta(t, c.want.Seconds(), delayed.Seconds(), 1, name)
	}
}
