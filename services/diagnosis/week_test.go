package diagnosis

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

const dayMinutes = 24 * 60

// clockTime returns the minute of the test for a day and an hour of that day. The test begins at 9:00.
func clockTime(day int, hour float64) float64 { return float64(day)*dayMinutes + (hour-9)*60 }

// disturbance adds latency or errors to one service.
type disturbance struct {
	service        int
	during         evidence.Range
	delay, failure float64
	ramp           bool
}

// week generates the series of a system in which service n is called by service (n-1)/3. Traffic follows
// the time of day and the day of the week, latency follows traffic, and every service has background
// errors and a daily rollout with a slow start.
type week struct {
	services     int
	disturbances []disturbance
}

func serviceName(n int) string { return fmt.Sprint("s", n) }

// load returns the traffic relative to the peak.
func load(t evidence.Time) float64 {
	now := t.UTC()
	hour := float64(now.Sub(now.Truncate(24*time.Hour))) / float64(time.Hour)
	share := 0.55 - 0.45*math.Cos((hour-3)*math.Pi/12)
	if now.Weekday() == time.Saturday || now.Weekday() == time.Sunday {
		share *= 0.6
	}
	return share
}

// rollout returns the time of the rollout of a service on the day of t.
func rollout(service int, t evidence.Time) evidence.Time {
	day := t.UTC().Truncate(24 * time.Hour)
	hour := 10 + 7*rand.New(rand.NewPCG(uint64(service), uint64(day.Unix()))).Float64()
	return evidence.TimeOf(day.Add(time.Duration(hour * float64(time.Hour))))
}

// own returns the self time and the error ratio of a service in the window that ends at t.
func (w week) own(service int, t evidence.Time, requests float64) (seconds, failed float64) {
	random := rand.New(rand.NewPCG(uint64(service), uint64(t)))
	seconds = (0.01 + 0.005*float64(service%5)) * (1 + load(t)/2)
	if age := t.Sub(rollout(service, t)); age > 0 && age < 40*time.Second {
		seconds *= 2.5
	}

	failure := 0.002
	for _, d := range w.disturbances {
		if d.service != service || !d.during.Contains(t) {
			continue
		}

		share := 1.0
		if d.ramp {
			share = float64(t.Sub(d.during.Start)) / float64(d.during.Duration())
		}

		seconds += share * d.delay
		failure += share * d.failure
	}

	seconds *= math.Exp(random.NormFloat64() * math.Hypot(0.08, 1/math.Sqrt(requests)))
	return seconds, min(1, distuv.Poisson{Lambda: failure * requests, Src: random}.Rand()/requests)
}

func (w week) snapshot(req collect.Request, withHistory bool, available func(evidence.Time) bool) *evidence.Snapshot {
	s := &evidence.Snapshot{Range: req.Range, Complete: req.Range.End, Checkpoint: req.Checkpoint}
	requested := append([]evidence.Range{req.Range}, req.Baselines...)
	if withHistory {
		requested[0].Start = req.Range.Start.Add(-15 * time.Minute)
	}
	var times []evidence.Time
	var counts, rates []float64
	first := slices.MinFunc(requested, func(a, b evidence.Range) int { return int(a.Start - b.Start) }).Start
	for t := first - first%5000; t <= req.Range.End; t = t.Add(eventtime.Step) {
		if available(t) && slices.ContainsFunc(requested, func(r evidence.Range) bool { return r.Contains(t) }) {
			times = append(times, t)
			counts = append(counts, math.Round(200*load(t)))
			rates = append(rates, counts[len(counts)-1]/eventtime.Step.Seconds())
		}
	}

	add := func(service int, signal evidence.Signal, peer string, values []float64) {
		if withHistory || slices.Contains(req.Services, serviceName(service)) {
			s.Series = append(s.Series, evidence.Series{
				Entity: serviceName(service), Source: evidence.Spans, Signal: signal, Peer: peer, Times: times, Values: values, Counts: counts,
			})
		}
	}
	latency, errors := make([][]float64, w.services), make([][]float64, w.services)
	for n := w.services - 1; n >= 0; n-- {
		self, failed := make([]float64, len(times)), make([]float64, len(times))
		for i, t := range times {
			self[i], failed[i] = w.own(n, t, counts[i])
		}

		latency[n], errors[n] = slices.Clone(self), slices.Clone(failed)
		for callee := 3*n + 1; callee <= 3*n+3 && callee < w.services; callee++ {
			for i := range times {
				latency[n][i] += latency[callee][i]
				errors[n][i] = min(1, errors[n][i]+errors[callee][i])
			}
			add(n, evidence.Latency, serviceName(callee), latency[callee])
			add(n, evidence.Errors, serviceName(callee), errors[callee])
			s.Edges = append(s.Edges, evidence.Edge{Caller: serviceName(n), Callee: serviceName(callee)})
		}
		add(n, evidence.Items, "", rates)
		add(n, evidence.Requests, "", rates)
		add(n, evidence.Latency, "", latency[n])
		add(n, evidence.Errors, "", errors[n])
		add(n, evidence.SelfTime, "", self)
		add(n, evidence.OwnErrors, "", failed)
		s.Entities = append(s.Entities, evidence.Entity{ID: serviceName(n), Kind: evidence.Service})
		if t := rollout(n, req.Range.End); requested[0].Contains(t) {
			s.Changes = append(s.Changes, evidence.Change{Time: t, Kind: evidence.Deploy, Entity: serviceName(n), Version: t.UTC().Format(time.DateOnly)})
		}
	}
	slices.SortFunc(s.Entities, func(a, b evidence.Entity) int { return slices.Compare([]byte(a.ID), []byte(b.ID)) })
	slices.SortFunc(s.Changes, func(a, b evidence.Change) int { return int(a.Time - b.Time) })
	return s
}

// addHistory adds telemetry that is not analyzed, by extending a range that already was.
func (h *harness) addHistory(r evidence.Range) {
	h.written = append(h.written, evidence.Range{Start: r.End.Add(-time.Minute), End: r.End})
	h.run(time.Minute)
	h.written[0] = r
}

// job returns a slowdown of service 4 by 150 ms.
func job(day int, hour, length float64) disturbance {
	return disturbance{service: 4, during: minutes(clockTime(day, hour), clockTime(day, hour)+length), delay: 0.15}
}

func TestJobsAreUsualAtTheirTime(t *testing.T) {
	t.Parallel()

	if testing.Short() {
		t.Skip("analyzes hours of telemetry")
	}
	const today = 15
	nightly := []disturbance{job(today-2, 2, 20), job(today-1, 2.05, 21)}
	weekly := []disturbance{job(today-14, 2, 20), job(today-7, 2, 20)}
	worse, failing, other := job(today, 2, 20), job(today, 2, 20), job(today, 2, 20)
	worse.delay = 0.5
	failing.failure = 0.3
	other.service = 2
	outages := slices.Clone(nightly)
	outages[0].failure = 0.3
	outages[1].failure = 0.3

	for name, tt := range map[string]struct {
		earlier []disturbance
		today   disturbance
		want    bool
	}{
		"nightly":            {nightly, job(today, 2, 20), false},
		"a few minutes late": {nightly, job(today, 2.1, 22), false},
		"weekly":             {weekly, job(today, 2, 20), false},
		"long job":           {[]disturbance{job(today-2, 2, 42), job(today-1, 2, 44)}, job(today, 2, 43), false},
		"second night":       {nightly[1:], job(today, 2, 20), true},
		"at noon":            {nightly, job(today, 12, 20), true},
		"much slower":        {nightly, worse, true},
		"much longer":        {nightly, job(today, 2, 45), true},
		"another service":    {nightly, other, true},
		"nightly outage":     {outages, failing, true},
		"always that slow":   {[]disturbance{job(today-3, 0, 2.5*dayMinutes)}, job(today, 2, 20), true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, nil)
			h.generated = &week{5, append(slices.Clone(tt.earlier), tt.today)}

			var earlier int

			for _, d := range h.generated.disturbances {
				earlier = len(h.list().GetIncidents())

				start := d.during.Start.Sub(at(0)).Minutes()
				h.send(start-10, start+min(d.during.Duration().Minutes(), 45)+2)
			}

			require.Equal(t, tt.want, len(h.list().GetIncidents()) > earlier, h.log.String())
		})
	}
}

// TestGeneratedWeek analyzes a week of 50 services after two days of history.
func TestGeneratedWeek(t *testing.T) {
	if os.Getenv("TRIFLOW_TEST_WEEK") == "" {
		t.Skip("set TRIFLOW_TEST_WEEK to run this test, which takes minutes")
	}

	during := func(day int, hour, length float64) evidence.Range { return job(day, hour, length).during }
	w := &week{50, []disturbance{
		{service: 20, during: during(3, 15, 5), failure: 0.2},
		job(4, 12, 20),
		{service: 33, during: during(5, 4, 10), delay: 0.3},
		{service: 9, during: during(6, 19, 30), delay: 0.3, ramp: true},
		{service: 41, during: during(8, 2.1, 6), failure: 0.3},
	}}
	faults := slices.Clone(w.disturbances)
	for day := 1; day <= 9; day++ {
		w.disturbances = append(w.disturbances, job(day, 2+0.02*float64(day%3), 20),
			disturbance{service: 30, during: during(day, 23.5, 45), delay: 0.1, failure: 0.01})
	}

	h := newHarness(t, nil)
	h.cfg.maxIncidents = 100
	h.crash()
	h.generated = w
	h.addHistory(minutes(0, clockTime(3, 1)))
	h.send(clockTime(3, 1), clockTime(10, 1))
	h.run(time.Minute)
	incidents := h.list().GetIncidents()
	slices.Reverse(incidents)
	var got, want []string
	for _, i := range incidents {
		got = append(got, i.GetCauses()[0].GetService()+i.GetStartTime().AsTime().Format(" Mon 15h"))
		t.Log(i.GetStartTime().AsTime(), i.GetEndTime().AsTime(), i.GetSeverity(), i.GetTitle())
	}

	for _, f := range faults {
		want = append(want, serviceName(f.service)+f.during.Start.UTC().Format(" Mon 15h"))
	}
	require.Equal(t, want, got)
}
