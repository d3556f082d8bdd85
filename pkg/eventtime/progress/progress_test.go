package progress

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(seconds int) time.Time { return now.Add(time.Duration(seconds) * time.Second) }

func accept(t *Tracker, instance string, received int, events ...int) *Batch {
	b := NewBatch("acme", at(received))
	for _, e := range events {
		b.Sender("pay", instance).Observe(uint64(at(e).UnixNano()))
	}
	t.Accept(b)
	return b
}

func TestLatestIgnoresOutliers(t *testing.T) {
	for name, c := range map[string]struct {
		events    []int
		want      int
		tentative bool
	}{
		"unordered":        {events: []int{-6, -1, -11, -2}, want: -1},
		"clock ahead":      {events: []int{290, 295, 300}, want: 300},
		"future outliers":  {events: []int{-10, -5, 499, 501, 0}, want: 0},
		"now in recording": {events: []int{0, -9010, -9005, -9000}, want: -9000},
		"sparse":           {events: []int{-900, -600, -300}, want: -300},
		"too few":          {events: []int{-1e9, -1, 300}, want: -1, tentative: true},
		"beyond max skew":  {events: []int{-9000, 700, 705, 710}, want: -9000, tentative: true},
	} {
		t.Run(name, func(t *testing.T) {
			var tracker Tracker
			accept(&tracker, "", 0, c.events...)
			got := tracker.Report("", 0).GetSenders()[0]
			require.Equal(t, at(c.want), got.GetLatestTime().AsTime())
			require.Equal(t, c.tentative, got.GetTentative())
		})
	}
}

func TestOldestUnreleasedBatchIsPending(t *testing.T) {
	var tracker Tracker
	first, second := accept(&tracker, "", 1, 0), accept(&tracker, "", 2)
	require.Equal(t, at(1), tracker.Report("", 0).GetPendingReceiveTime().AsTime())
	tracker.Release(first)
	require.Equal(t, at(2), tracker.Report("", 0).GetPendingReceiveTime().AsTime())
	tracker.Release(second)
	require.Nil(t, tracker.Report("", 0).GetPendingReceiveTime())
}

func TestSendersAreBoundedAndExpire(t *testing.T) {
	var tracker Tracker
	for i := range maxInstances + 10 {
		accept(&tracker, strconv.Itoa(i), 0, 0)
	}
	accept(&tracker, "0", 601, 601)
	require.Len(t, tracker.Report("", 0).GetSenders(), maxInstances+1)
	require.Len(t, tracker.Report("", 0).GetSenders(), 1)
}
