package detect_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const meteredLength = 10 * minute

// meteredSystem has a histogram of api, and counters of web that arrive as rates and as totals. Each has two instances,
// and fails in its last 4 minutes. Only api has charges.
type meteredSystem struct {
	seed    uint64
	step    time.Duration
	charged evidence.Range
}

// snapshot returns the part of the telemetry in r.
func (m meteredSystem) snapshot(r evidence.Range) *evidence.Snapshot {
	s := &evidence.Snapshot{Range: r, Complete: r.End}
	random := rand.New(rand.NewPCG(m.seed, 0))

	for instance := range 2 {
		phase := time.Duration(random.Int64N(int64(m.step)))

		for _, code := range []string{"200", "500"} {
			attributes := map[string]string{"code": code}
			histogram := evidence.Series{Entity: "api", Name: "http.server.request.duration", Unit: "s", Attributes: map[string]string{"http.response.status_code": code}}
			rate := evidence.Series{Entity: "web", Name: "caddy_http_request_duration_seconds_count", Rate: true, Attributes: attributes}
			total := evidence.Series{Entity: "web", Name: "traefik_entrypoint_requests_total", Attributes: attributes}

			var sum float64

			for age := phase; age < meteredLength; age += m.step {
				count := float64(20 + random.IntN(10))
				if code == "500" && age < meteredLength-4*minute {
					count = 0
				}

				sum += count

				t := monday.Add(age)
				if !r.Contains(t) {
					continue
				}

				rate.Times = append(rate.Times, t)
				rate.Values = append(rate.Values, count/m.step.Seconds())
				total.Times = append(total.Times, t)
				total.Values = append(total.Values, sum)

				if count > 0 {
					histogram.Times = append(histogram.Times, t)
					histogram.Values = append(histogram.Values, 0.1)
					histogram.Counts = append(histogram.Counts, count)
				}
			}

			for _, series := range []evidence.Series{histogram, rate, total} {
				series.Source = evidence.Metrics
				series.Instance = fmt.Sprint(instance)
				s.Series = append(s.Series, series)
			}
		}
	}

	e := evidence.Entry{Entity: "api", Kind: otlp.KindServer, Charges: []evidence.Charge{{Owner: "api", Part: evidence.PartSelf}}}

	for t := monday; t <= r.End; t = t.Add(baseline.Resolution) {
		if r.Contains(t) && m.charged.Contains(t) {
			e.Times = append(e.Times, t)
			e.Requests = append(e.Requests, 1)
		}
	}

	for _, column := range e.Charges[0].Columns() {
		*column = make([]float64, len(e.Times))
	}

	e.Timed = e.Requests
	e.Charges[0].Calls = e.Requests
	s.Entries = []evidence.Entry{e}

	return s
}

func (m meteredSystem) fold() (*detect.State, []detect.Event) {
	all := evidence.Range{End: monday.Add(meteredLength)}
	s := detect.NewState()

	return s, s.Advance(m.snapshot(all), all.End, nil)
}

// describe returns the events as text, in which a decoded empty slice equals nil.
func describe(events []detect.Event) string { return fmt.Sprintf("%+v", events) }

func TestAlertsOfMetricsDoNotDependOnTheCutsBetweenSnapshots(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := meteredSystem{
			seed:    rapid.Uint64().Draw(t, "seed"),
			step:    rapid.SampledFrom([]time.Duration{15 * time.Second, minute}).Draw(t, "step"),
			charged: evidence.Range{Start: monday.Add(minute), End: monday.Add(time.Duration(rapid.IntRange(0, 8).Draw(t, "charged")) * minute)},
		}

		whole, want := m.fold()
		require.NotEmpty(t, want)

		var got []detect.Event

		s := detect.NewState()

		for r := (evidence.Range{End: monday}); r.Start < monday.Add(meteredLength); r.Start = r.End {
			r.End = min(r.End.Add(time.Duration(rapid.IntRange(1, 40).Draw(t, "windows"))*baseline.Resolution), monday.Add(meteredLength))
			got = append(got, s.Advance(m.snapshot(r), r.End, nil)...)

			checkpoint, err := s.Encode()
			require.NoError(t, err)

			s, err = detect.Decode(checkpoint)
			require.NoError(t, err)
		}

		require.Equal(t, describe(want), describe(got))
		require.Equal(t, whole.Tests, s.Tests)
	})
}

func TestMetricOfTracedServiceAlertsUnlessSpansShowItsFailures(t *testing.T) {
	all := evidence.Range{End: monday.Add(meteredLength)}

	// The metric of api has about 16 failures in the time of one window.
	for name, c := range map[string]struct {
		failedSpansPerWindow float64
		wantAlert            bool
	}{
		"healthy spans":        {wantAlert: true},
		"a few other failures": {failedSpansPerWindow: 1, wantAlert: true},
		"retried failures":     {failedSpansPerWindow: 16},
	} {
		snapshot := meteredSystem{step: 15 * time.Second, charged: all}.snapshot(all)
		times := snapshot.Entries[0].Times

		snapshot.Series = append(snapshot.Series, evidence.Series{
			Entity: "api", Source: evidence.Spans, Signal: evidence.Errors, Times: times,
			Counts: slices.Repeat([]float64{32}, len(times)), Values: slices.Repeat([]float64{c.failedSpansPerWindow / 32}, len(times)),
		})

		s := detect.NewState()
		s.Advance(snapshot, all.End, nil)
		require.Equal(t, c.wantAlert, slices.ContainsFunc(s.Alerts, func(a *detect.Alert) bool { return a.Owner == "api" }), name)
	}
}

func TestMetricsDoNotCountAsWindowsOfTheLedger(t *testing.T) {
	s, _ := meteredSystem{step: minute, charged: evidence.Range{Start: monday, End: monday.Add(minute)}}.fold()
	require.EqualValues(t, minute/baseline.Resolution, s.Windows)
	require.Empty(t, s.Pauses)
}
