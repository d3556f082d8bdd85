package scene

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/evidence"
)

func TestGapInAllDataDoesNotHideAnEarlierStart(t *testing.T) {
	windows := func(fromSecond, toSecond int) (times []evidence.Time) {
		for second := fromSecond; second <= toSecond; second += 5 {
			times = append(times, evidence.Time(1000*second))
		}
		return times
	}

	own := slices.Concat(windows(60, 150), windows(195, 220))

	var stalled, sporadic process

	stalled.seen = evidence.Range{Start: own[0], End: own[len(own)-1]}
	stalled.observe(own, slices.Concat(windows(5, 155), windows(190, 220)))
	require.True(t, stalled.started)

	sporadic.seen = stalled.seen
	sporadic.observe(own, windows(5, 220))
	require.False(t, sporadic.started)
}
