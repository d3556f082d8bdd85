package diff

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/summary"
)

// episodeOf returns the minutes of the episode of a series with a value for each 10 s. The baseline is the first 10 minutes, and the
// period is the minute before the alert fired.
func episodeOf(values []float32, firedMinute int64) (start, end float64) {
	in := &Input{
		Period:   summary.Range{Start: (firedMinute - 1) * minute, End: firedMinute * minute},
		Baseline: summary.Ranges{{End: 10 * minute}},
	}

	f := &Finding{Notable: true, Row: Row{Tone: ToneSlow, plot: plot{metric: new(Metric)}, Series: &Series{Values: values}}}
	other := &Finding{Notable: true, Row: Row{Tone: ToneFailed, plot: f.Row.plot}}
	found := NewEpisodeSearch(in, []*Finding{{}, other, f}, ToneSlow, int64(len(values))*episodeStep.Milliseconds()).Episode()

	return float64(found.Start) / float64(minute), float64(found.End) / float64(minute)
}

func TestEpisode(t *testing.T) {
	type level struct {
		fromMinute, toMinute int
		value                float32
	}

	for _, c := range []struct {
		name               string
		levels             []level
		wantStart, wantEnd float64
	}{
		{name: "a rule with for: 15m", levels: []level{{15, 33, 50}}, wantStart: 15, wantEnd: 33},
		{name: "work that has stopped", levels: []level{{22, 33, 0}}, wantStart: 22, wantEnd: 33},
		{name: "a fault that ends after the alert", levels: []level{{27, 31, 50}}, wantStart: 27, wantEnd: 31},
		{name: "a larger fault before and after", levels: []level{{20, 26, 5000}, {28, 30, 50}, {32, 33, 5000}}, wantStart: 28, wantEnd: 30},
	} {
		t.Run(c.name, func(t *testing.T) {
			values := make([]float32, 33*6)

			for i := range values {
				values[i] = 10

				for _, l := range c.levels {
					if i >= 6*l.fromMinute && i < 6*l.toMinute {
						values[i] = l.value
					}
				}
			}

			start, end := episodeOf(values, 30)
			require.Equal(t, []float64{c.wantStart, c.wantEnd}, []float64{start, end})
		})
	}
}

func TestNoiseDoesNotMoveAnOnset(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		onset := rapid.IntRange(11*6, 29*6).Draw(t, "onset")
		values := rapid.SliceOfN(rapid.Float32Range(0, 10), 30*6, 30*6).Draw(t, "noise")

		for i := onset; i < len(values); i++ {
			values[i] += 40
		}

		start, end := episodeOf(values, 30)
		require.InDelta(t, float64(onset)/6, start, 0.01)
		require.InDelta(t, 30, end, 0.01)
	})
}

func TestEpisodeOfAnEventLastsFromItsOnset(t *testing.T) {
	in := &Input{Period: summary.Range{Start: 29 * minute, End: 30 * minute}, Baseline: summary.Ranges{{End: 10 * minute}}}
	require.Nil(t, NewEpisodeSearch(in, []*Finding{{Onset: 20 * minute}}, 0, 33*minute), "the finding is not notable")

	search := NewEpisodeSearch(in, []*Finding{{Notable: true, Onset: 20 * minute}}, 0, 33*minute)
	require.Equal(t, summary.Range{Start: 20 * minute, End: 33 * minute}, search.Episode())
}

func TestAlertMakesAMildSlowdownOfItsEntityNotable(t *testing.T) {
	s := newShop()
	s.search.duration = 14 * time.Millisecond
	s.search.perMinute = 6000

	for service, isNotable := range map[string]bool{"web": true, "worker": false} {
		s.Scope.Services = []string{service}

		for _, s.IsAlerted = range []bool{false, true} {
			texts, err := s.notable()
			require.NoError(t, err)
			require.Equal(t, isNotable && s.IsAlerted, slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, "14 ms") }), texts)
		}
	}
}
