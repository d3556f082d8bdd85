package diff

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

func TestRowOfTheFirstFact(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*shop)
		want   Row
	}{
		{
			name:   "one route fails on one replica",
			change: func(s *shop) { s.cartOnB.fail("500", "") },
			want: Row{
				Entity: "web", Signal: "Failed requests", Detail: "GET /cart, status 500, only on b", Before: "0 of 1,200", Now: "60 of 120", Tone: ToneFailed,
			},
		},
		{
			name: "several routes count among all requests",
			change: func(s *shop) {
				s.search.fail("500", "index is missing")
				s.added = []work{s.search}
				s.added[0].Name = "GET /new"
			},
			want: Row{
				Entity: "web", Signal: "Failed requests", Detail: "status 500", Quote: "index is missing", IsMessage: true,
				Before: "0 of 1,800", Now: "120 of 240", Tone: ToneFailed,
			},
		},
		{
			name:   "a statement is slow",
			change: func(s *shop) { s.write.duration = 2 * time.Second },
			want:   Row{Entity: "postgresql@db", Signal: "Mean time of calls from web", Detail: "UPDATE", Before: "5.0 ms", Now: "2.0 s", Tone: ToneSlow},
		},
		{
			name:   "jobs stop",
			change: func(s *shop) { s.job.perMinute = 0 },
			want:   Row{Entity: "worker", Signal: "Requests", Before: "60/min", Now: "0/min"},
		},
		{
			name: "a scrape fails",
			change: func(s *shop) {
				s.Metrics = []Metric{{
					Service: "worker", Name: "up", Meaning: semantics.Default().Resolve(semantics.Series{Name: "up"}),
					Times: []int64{periodStart - minute, periodStart, periodEnd}, Values: []float64{1, 1, 0},
				}}
			},
			want: Row{Entity: "worker", Signal: "Value of up", Detail: `now in the state "failed scrapes"`, Quote: "up", Before: "1", Now: "0", Tone: ToneFailed},
		},
		{
			name:   "an error is logged",
			change: func(s *shop) { s.logError("disk is full") },
			want:   Row{Entity: "web (a)", Signal: "Error logs", Quote: "disk is full", IsMessage: true, Before: "0", Now: "60", Tone: ToneFailed},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newShop()
			tc.change(s)

			findings, err := Compare(s.input())
			require.NoError(t, err)

			findings[0].Row.plot = plot{}
			assert.Equal(t, tc.want, findings[0].Row)
		})
	}
}

func TestLogLineThatOccursOnlyAtTheStartIsAChange(t *testing.T) {
	s := newShop()
	s.logError("terminating connection due to administrator command")

	in, table := s.input()
	line := in.Rows[len(in.Rows)-1]
	line.Slots = 1
	line.Last = line.First

	findings, err := Compare(in, table)
	require.NoError(t, err)
	assert.Equal(t, ToneChange, findings[0].Row.Tone)
}

func TestFailedExportsAreNotNotable(t *testing.T) {
	s := newShop()
	s.logError("Failed to export spans. The request could not be executed.")

	texts, err := s.notable()
	require.NoError(t, err)
	assert.Empty(t, texts)
}

func TestFlowsAndTheirSeries(t *testing.T) {
	s := newShop()
	s.Scope.Services = []string{"web"}
	s.cartOnB.fail("503", "")
	s.search.duration = time.Second

	in, table := s.input()

	flows, err := Flows(in, table)
	require.NoError(t, err)

	all := flows[0]
	assert.Equal(t, "web", all.Entity.Label)
	assert.Equal(t, []string{"503"}, all.Statuses)
	assert.Equal(t, []float64{180, 60, 60}, []float64{all.Now.Total, all.Now.Failed, all.Now.Slow})
	assert.Equal(t, []float64{1800, 0, 0}, []float64{all.Before.Total, all.Before.Failed, all.Before.Slow})
	assert.ElementsMatch(t, []string{"GET /cart", "GET /search"}, []string{flows[1].Route, flows[2].Route})

	store := flows[slices.IndexFunc(flows, func(f *Flow) bool { return f.Entity.Label == "postgresql@db" })]
	assert.True(t, store.IsSteady)
	assert.Equal(t, "web", store.Caller.Label)

	// All spans of the period end in its second step.
	chart := Chart{Axis: NewAxis(in.Period, periodStart-10_000), Flows: flows}
	assert.Equal(t, []string{"web"}, chart.Senders())

	steps := s.rows(1)
	for _, r := range steps {
		r.Text = ""
		r.Last = periodStart + 10_000
	}

	chart.Draw(steps)

	require.Len(t, all.Totals, 2+12)
	assert.Equal(t, []float32{0, 0, 0, 180, 0}, all.Totals[:5])
	assert.Equal(t, []float32{60, 60}, []float32{all.Failed[3], all.Slow[3]})
}

func TestAxisHasAStepThatBeginsWithThePeriod(t *testing.T) {
	const maxSteps = 64

	for length := int64(5000); length <= 6*60*minute; length += 35_000 {
		period := summary.Range{Start: 1000 * minute, End: 1000*minute + length}
		a := NewAxis(period, 0)

		require.LessOrEqual(t, a.Steps(), maxSteps)
		require.Less(t, a.Start, period.Start)
		require.Zero(t, (period.Start-a.Start)%a.Step.Milliseconds())
		require.Equal(t, a.Steps()-1, a.indexOf(period.End))
	}
}

func TestFirstSignIsANewErrorBeforeThePeriod(t *testing.T) {
	for name, tc := range map[string]struct {
		outcome summary.Outcome
		// The end of the window of a new log line, and the result, are in seconds before the period.
		windowEnd, want int64
	}{
		"an error":                      {outcome: summary.Failed, windowEnd: 10, want: 15},
		"a routine line":                {outcome: summary.OK, windowEnd: 10, want: 0},
		"a routine line just before it": {outcome: summary.OK, windowEnd: 0, want: 5},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop()
			s.logError("settings were reloaded")

			in, table := s.input()
			line := in.Rows[len(in.Rows)-1]
			line.Outcome = tc.outcome
			line.First = periodStart - 1000*tc.windowEnd

			assert.Equal(t, periodStart-1000*tc.want, FirstSign(*in, in.Rows, table))
		})
	}
}

func TestSourceOfLogsHasAllTemplatesOfThePeriod(t *testing.T) {
	records := func(template string, count float64) *summary.Row {
		r := &summary.Row{}
		r.Name = template
		r.Count = count

		return r
	}

	var g group
	g.add(&row{Row: records("b", 43)}, &row{Row: records("a", 30)}, &row{Row: records("c", 99), inBaseline: true})

	require.Equal(t, Source{Template: "b", Templates: []string{"a", "b"}}, g.recordSource())
}
