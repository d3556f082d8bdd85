package signaltest

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

func (s *system) analyze(known ...incident.Known) []rca.Incident {
	return rca.Analyze(&s.Snapshot, rca.Model{}, known...)
}

// resume passes s through detection, and gives it the resulting checkpoint.
func (s *system) resume(t *testing.T, detection *detect.State) {
	t.Helper()

	detection.Advance(&s.Snapshot, s.Range.End, nil)

	var err error

	s.Checkpoint, err = detection.Encode()
	require.NoError(t, err)
}

func TestOneIncidentPerFault(t *testing.T) {
	api, db := healthy("api"), healthy("db")
	for name, test := range map[string]struct {
		api, db service
		want    []outcome
	}{
		"resolved":          {api, db.slow(100, 160), []outcome{{"db", 100, 160}}},
		"ongoing":           {api, db.slow(60, ongoing), []outcome{{"db", 60, ongoing}}},
		"relapse":           {api, db.slow(100, 160).slow(180, 240), []outcome{{"db", 100, 240}}},
		"repeated":          {api, db.slow(100, 160).slow(200, 260).slow(300, 360), []outcome{{"db", 100, ongoing}}},
		"returned once":     {api, db.slow(100, 150).slow(200, 250), []outcome{{"db", 100, 250}}},
		"returned late":     {api, db.slow(40, 110).slow(300, 370), []outcome{{"db", 40, 110}, {"db", 300, 370}}},
		"escalating":        {api, db.slow(100, 240).failing(0.5, 160, 240), []outcome{{"db", 100, 240}}},
		"consecutive":       {api.failing(0.5, 160, ongoing), db.slow(100, 160), []outcome{{"db", 100, 160}, {"api", 160, ongoing}}},
		"same service":      {api, db.slow(100, 160).failing(0.5, 160, 220), []outcome{{"db", 100, 160}, {"db", 160, 220}}},
		"simultaneous":      {api.failing(0.5, 100, 200), db.slow(100, 200), []outcome{{"api", 100, 200}}},
		"errors at startup": {api.failing(1, 0, 10).failing(0.1, 100, 160), db, []outcome{{"api", 100, 160}}},
		"brief pauses":      {api.slow(100, 115).failing(1, 200, 210), db.slow(300, 310), nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(400)
			s.chain(constant(10), healthy("web"), test.api, test.db)
			check(t, s.analyze(), test.want...)
		})
	}
}

func TestFaultOfALaterDeployIsNotARelapse(t *testing.T) {
	for deployed, want := range map[int][]outcome{160: {{"db", 100, 240}}, 180: {{"db", 100, 160}, {"db", 180, 240}}} {
		s := newSystem(400)
		s.chain(constant(10), healthy("api"), healthy("db").failing(0.5, 100, 160).failing(0.5, 180, 240))
		s.Changes = []evidence.Change{{Time: at(deployed), Kind: evidence.Deploy, Entity: "db", Version: "2"}}
		check(t, s.analyze(), want...)
	}
}

func TestMildFaultOpensEarlyAndKeepsItsOnset(t *testing.T) {
	for end := 85; end <= 200; end += 25 {
		s := newSystem(end)
		s.chain(constant(3), healthy("web"), healthy("api").failing(0.12, 60, ongoing))
		check(t, s.analyze(), outcome{"api", 60, ongoing})
	}
}

func TestNextFaultDoesNotReopenAMildOne(t *testing.T) {
	s := newSystem(600)
	s.chain(constant(3), healthy("api").failing(0.1, 0, ongoing).failing(0.3, 200, 380).failing(1, 570, ongoing))
	check(t, s.analyze(), outcome{"api", 200, 380}, outcome{"api", 570, ongoing})
}

func TestMetricsAlone(t *testing.T) {
	for name, test := range map[string]struct {
		metric    string
		step, end int
		value     curve
		want      []outcome
	}{
		"CPU":             {"cpu", 1, 600, constant(3).with(40, 300, ongoing), []outcome{{"api", 300, ongoing}}},
		"memory":          {"rss", 10, 600, constant(1e8).with(4e8, 300, 500), []outcome{{"api", 300, 500}}},
		"early leak":      {"heap_bytes", 10, 100, func(t int) float64 { return 3e7 + 9e6*float64(max(0, t-50)) }, []outcome{{"api", 50, ongoing}}},
		"fast service":    {"latency_ms", 300, 18000, constant(4).with(15, 15000, 15900), []outcome{{"api", 15150, 15900}}},
		"two points":      {"latency", 300, 18000, constant(80).with(240, 15000, 15600), []outcome{{"api", 15150, 15600}}},
		"first errors":    {"error_ratio", 300, 18000, constant(0).with(0.02, 15000, 15600), []outcome{{"api", 15150, 15600}}},
		"lag":             {"consumer_lag", 10, 600, constant(2).with(900, 300, ongoing), []outcome{{"api", 300, ongoing}}},
		"one point":       {"latency", 300, 18000, constant(80).with(800, 15000, 15300), nil},
		"improvement":     {"latency", 5, 600, constant(80).with(8, 300, ongoing), nil},
		"idle CPU":        {"cpu.utilization", 5, 600, constant(0.002).with(0.03, 300, ongoing), nil},
		"sawtooth memory": {"heap", 5, 1800, func(t int) float64 { return float64(100 + t%400) }, nil},
		"periodic job":    {"cpu", 5, 1400, func(t int) float64 { return constant(1).with(20, 250, 350)(t % 400) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(test.end)
			s.gauge("api", test.metric, test.step, test.value)
			s.gauge("web", test.metric, test.step, constant(test.value(0)))
			check(t, s.analyze(), test.want...)
		})
	}
}

func TestLastingIncidentDoesNotHideTheNext(t *testing.T) {
	s := newSystem(1200)
	s.gauge("db", "cpu", 5, constant(1).with(50, 300, ongoing))
	s.gauge("db", "latency", 5, constant(1).with(50, 300, ongoing))
	s.gauge("api", "latency", 5, constant(1).with(5, 900, 1100))
	check(t, s.analyze(), outcome{"db", 300, ongoing}, outcome{"api", 900, 1100})
}

func TestTrafficGrowthIsHarmless(t *testing.T) {
	s := newSystem(600)
	growing := func(v float64) curve { return constant(v).with(5*v, 300, ongoing) }
	s.chain(growing(10), healthy("api").failing(0.1, 0, ongoing))
	s.gauge("api", "cpu.utilization", 5, growing(0.1))
	s.log("api", "ERROR invalid coupon <*>", growing(1))
	check(t, s.analyze())
}

func TestWarmUpIsHarmlessUnlessItLasts(t *testing.T) {
	for end, want := range map[int][]outcome{240: nil, ongoing: {{"api", 200, ongoing}}} {
		s := newSystem(400)
		s.chain(constant(10), healthy("web"), service{"api", constant(0.02).with(0.06, 200, end), constant(0)})
		s.Changes = []evidence.Change{{Time: at(200), Kind: evidence.Deploy, Entity: "api", Version: "2", Previous: "1"}}
		check(t, s.analyze(), want...)
	}
}

func TestSilence(t *testing.T) {
	steady := constant(10)
	stops := steady.with(0, 100, ongoing)
	for name, test := range map[string]struct {
		web, worker curve
		changes     []evidence.Change
		want        []outcome
	}{
		"stops":           {web: steady, worker: stops, want: []outcome{{"", 100, ongoing}}},
		"resumes":         {web: steady, worker: steady.with(0, 100, 200), want: []outcome{{"", 100, 200}}},
		"restarts":        {web: steady, worker: steady.with(0, 100, 120)},
		"end of a replay": {web: steady.with(0, 110, ongoing), worker: stops},
		"gap in all data": {web: steady.with(0, 100, 300), worker: steady.with(0, 100, 305)},
		"cron job":        {web: steady, worker: func(t int) float64 { return steady.with(0, 20, ongoing)(t % 120) }},
		"single job":      {web: steady, worker: constant(0).with(10, 200, 300)},
		"scaled to zero":  {web: steady, worker: stops, changes: []evidence.Change{{Time: at(95), Kind: evidence.Scale, Entity: "worker", Reason: "ScalingReplicaSet"}}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(600)
			s.chain(test.web, healthy("web"))
			s.chain(test.worker, healthy("worker"))
			s.Changes = test.changes
			check(t, s.analyze(), test.want...)
		})
	}
}

func TestWorkerWithoutRequestsStops(t *testing.T) {
	const stop = 900
	regular := constant(1).with(0, stop, ongoing)
	irregular := func(t int) float64 {
		if t*t%35 < 20 {
			return 0
		}
		return regular(t)
	}

	for name, test := range map[string]struct {
		kind     string
		spans    curve
		replicas curve
		backlog  curve
		want     []string // the cause of each incident, or "" for lost telemetry
	}{
		"empty queue":        {kind: "Deployment", spans: regular, replicas: constant(1), backlog: constant(0)},
		"waiting jobs":       {kind: "Deployment", spans: regular, replicas: constant(1), backlog: constant(0).with(5, stop, ongoing), want: []string{"worker"}},
		"short batches":      {kind: "Deployment", spans: constant(1).with(0, 300, 700).with(0, 1000, ongoing), replicas: constant(1)},
		"still deployed":     {kind: "Deployment", spans: regular, replicas: constant(1), want: []string{"worker"}},
		"no other telemetry": {kind: "Deployment", spans: regular, want: []string{""}},
		"irregular work":     {kind: "Deployment", spans: irregular, replicas: constant(1)},
		"scaled to zero":     {kind: "Deployment", spans: regular, replicas: constant(1).with(0, stop, ongoing)},
		"outside Kubernetes": {spans: regular, replicas: constant(1), want: []string{"worker"}},
		"killed outside it":  {spans: regular, want: []string{""}},
		"CronJob":            {kind: "CronJob", spans: regular},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(1500)
			s.chain(constant(10), healthy("web"))
			s.add(evidence.Series{Entity: "worker", Source: evidence.Spans, Signal: evidence.Items}, window, test.spans, test.spans)
			if test.replicas != nil {
				s.add(evidence.Series{Entity: "worker", Source: evidence.Metrics, Name: "kube_deployment_spec_replicas"}, 30, test.replicas, constant(1))
			}

			if test.backlog != nil {
				s.add(evidence.Series{Entity: "worker", Source: evidence.Metrics, Name: "bullmq.queue.jobs"}, 30, test.backlog, constant(1))
			}

			s.Entities[1].WorkloadKind = test.kind
			s.Traces = []evidence.Trace{{Start: at(10), Spans: []evidence.Span{{Parent: -1, Entity: "worker", Kind: 1}}}}
			checkCauses(t, s.analyze(), test.want...)
		})
	}
}

func TestMetricsShowFailuresThatSpansLack(t *testing.T) {
	for _, step := range []int{5, 15, 60} {
		s := newSystem(1200)
		s.chain(constant(10), healthy("proxy"))

		failed := constant(0).with(4, 900, ongoing)
		succeeded := constant(10).with(6, 900, ongoing)
		for code, rate := range map[string]curve{"200": succeeded, "502": failed} {
			s.add(evidence.Series{
				Entity: "proxy", Source: evidence.Metrics, Name: "caddy_http_request_duration_seconds_count", Rate: true,
				Attributes: map[string]string{"code": code},
			}, step, rate, constant(1))
		}

		incidents := s.analyze()
		checkCauses(t, incidents, "proxy")
		if len(incidents) == 1 && incidents[0].Impact.Failed != 1200 {
			t.Errorf("step %d: got %v failed requests, want 1200", step, incidents[0].Impact.Failed)
		}
	}
}

func TestSilenceIsJudgedByDemand(t *testing.T) {
	steady := constant(10)
	for name, test := range map[string]struct {
		calls, errors curve
		queue         bool
		backlogOf     string   // the entity of a metric that shows an empty queue
		want          []string // the cause of each incident, or "lost"
	}{
		"calls succeed":                      {calls: steady, errors: constant(0), want: []string{"lost"}},
		"calls fail":                         {calls: steady, errors: constant(0).with(1, 300, ongoing), want: []string{"api"}},
		"calls end":                          {calls: steady.with(0, 300, ongoing), errors: constant(0)},
		"messages continue":                  {calls: steady, errors: constant(0), queue: true, want: []string{"api"}},
		"the consumer may hold the messages": {calls: steady, errors: constant(0), queue: true, backlogOf: "z@mail", want: []string{"api"}},
		"messages end":                       {calls: steady.with(0, 300, ongoing), errors: constant(0), queue: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, peer := newSystem(600), "api"
			s.chain(steady, healthy("web"))
			s.chain(steady.with(0, 300, ongoing), healthy("api"))
			if test.queue {
				peer = "z@mail"
				s.Entities = append(s.Entities, evidence.Entity{ID: peer, Kind: evidence.Queue})
				s.Edges = append(s.Edges, evidence.Edge{Caller: peer, Callee: "api", Async: true})
			}

			s.Edges = append(s.Edges, evidence.Edge{Caller: "web", Callee: peer, Async: test.queue})
			s.add(evidence.Series{Entity: "web", Peer: peer, Source: evidence.Spans, Signal: evidence.Errors}, window, test.errors, test.calls)
			if test.backlogOf != "" {
				s.gauge(test.backlogOf, "rabbitmq_queue_messages_ready", 30, constant(0))
				s.Series[len(s.Series)-1].Attributes = map[string]string{"queue": "mail"}
			}
			var got []string
			for _, i := range s.analyze() {
				if i.TelemetryLost {
					got = append(got, "lost")
					continue
				}

				got = append(got, i.Diagnosis.Causes[0].Entity)
				if test.queue && i.Diagnosis.Verdict == result.Confirmed {
					t.Error("silence confirmed a cause")
				}
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestLongOutageKeepsItsOnsetAndBaseline(t *testing.T) {
	for name, build := range map[string]func(*system, curve){
		"slow":    func(s *system, rate curve) { s.chain(rate, healthy("api").slow(120, ongoing)) },
		"failing": func(s *system, rate curve) { s.chain(rate, healthy("api").failing(0.3, 120, ongoing)) },
		"silent":  func(s *system, rate curve) { s.chain(rate.with(0, 120, ongoing), healthy("api")) },
	} {
		t.Run(name, func(t *testing.T) {
			var known []incident.Known

			detection := detect.NewState()

			for end := 300; end <= 1800; end += 150 {
				// The snapshot has the baseline and the last five minutes.
				s, rate := newSystem(end), constant(10).with(0, 115, end-300)
				s.Range.Start = at(end - 60)
				s.chain(rate, healthy("web"))
				build(s, rate)
				s.resume(t, detection)

				found := s.analyze(known...)
				want := outcome{"api", 120, ongoing}
				if name == "silent" {
					want.cause = "" // only its telemetry is known to be lost
				}
				if check(t, found, want); t.Failed() {
					t.Fatalf("at second %d", end)
				}

				known = []incident.Known{{Window: found[0].Window, Ongoing: true}}
			}
		})
	}
}

func TestImpactCountsEachRequestOnce(t *testing.T) {
	entities := []string{"api", "web"}
	for _, test := range []struct {
		api      service
		impact   incident.Impact
		severity incident.Severity
	}{
		{healthy("api").failing(0.1, 0, ongoing).failing(0.6, 100, 160), incident.Impact{Entities: entities, Requests: 6000, Failed: 3000}, incident.Critical},
		{healthy("api").slow(100, 160), incident.Impact{Entities: entities, Requests: 6000, Slowed: 6000}, incident.Warning},
		{healthy("api").slow(100, 130), incident.Impact{Entities: entities, Requests: 3000, Slowed: 3000}, incident.Info},
		{healthy("api").failing(0.01, 100, 160), incident.Impact{Entities: entities, Requests: 6000, Failed: 60}, incident.Info},
	} {
		s := newSystem(200)
		s.chain(constant(100), healthy("web"), test.api, healthy("db"))
		found := s.analyze()
		if len(found) != 1 {
			t.Fatalf("got %d incidents, want 1", len(found))
		}

		found[0].Impact.Series = nil
		found[0].Impact.Worst = nil
		found[0].Impact.Summary = ""
		if got := found[0]; !reflect.DeepEqual(got.Impact, test.impact) || got.Severity != test.severity {
			t.Errorf("got %s: %v, want %s: %v", got.Severity, got.Impact, test.severity, test.impact)
		}
	}
}

// noisySystem returns healthy series whose logarithms are autoregressive, with a standard deviation
// of 0.25 and innovations from a t distribution with 3 degrees of freedom.
func noisySystem(series, points, step int) *system {
	s := newSystem(points * step)
	normal := s.random.NormFloat64
	for i := range series {
		correlation, state := 0.95*s.random.Float64(), 0.0
		s.gauge(fmt.Sprint("service", i/3), []string{"latency", "cpu", "memory"}[i%3], step, func(int) float64 {
			innovation := normal() / math.Hypot(normal(), math.Hypot(normal(), normal()))
			state = correlation*state + 0.25*math.Sqrt(1-correlation*correlation)*innovation
			return math.Exp(state)
		})
	}
	return s
}

func TestFalseIncidentsDoNotGrowWithSeries(t *testing.T) {
	for _, n := range []int{30, 300, 3000} {
		s := noisySystem(n, 120, window)
		s.gauge("api", "latency", window, constant(1).with(5, 400, ongoing))
		found := s.analyze()
		isFault := func(i rca.Incident) bool { return i.Episodes[0].Entity == "api" && i.Window.Fault.Start == at(400) }
		if !slices.ContainsFunc(found, isFault) || len(found) > 2 {
			t.Errorf("%d series: got %d incidents, want the fault and at most one other", n, len(found))
		}
	}
}

func BenchmarkAnalyzeHealthy(b *testing.B) {
	s := noisySystem(500, 600, window)
	for b.Loop() {
		s.analyze()
	}
}

func TestSimultaneousFaultsInMetrics(t *testing.T) {
	for name, test := range map[string]struct {
		cpu, searchLatency float64
		onset              int
		want               []string
	}{
		"same onset":        {90, 30, 300, []string{"api", "search"}},
		"later errors":      {90, 30, 340, []string{"api", "search"}},
		"earlier errors":    {90, 30, 260, []string{"api", "search"}},
		"search times out":  {90, 300, 300, []string{"api"}},
		"api retries calls": {20, 30, 300, []string{"search"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(500)
			s.gauge("api", "cpu", 5, constant(20).with(test.cpu, 300, ongoing))
			s.gauge("api", "latency_ms", 5, constant(30).with(180, 300, ongoing))
			s.gauge("api", "error_ratio", 5, constant(0))
			s.gauge("search", "latency_ms", 5, constant(30).with(test.searchLatency, test.onset, ongoing))
			s.gauge("search", "error_ratio", 5, constant(0).with(0.4, test.onset, ongoing))

			// Without traces, faults that begin together are one incident with several candidates.
			incidents := s.analyze()
			require.Len(t, incidents, 1)

			var candidates []string
			for _, c := range incidents[0].Diagnosis.Causes {
				candidates = append(candidates, c.Entity)
			}

			require.Subset(t, candidates, test.want)
		})
	}
}

func TestTwoSparseSamplesOpenAnIncident(t *testing.T) {
	for _, history := range []int{30, 100} {
		onset := history * 300
		s := newSystem(onset + 600)
		s.gauge("api", "latency_ms", 300, constant(190).with(420, onset, ongoing))
		s.gauge("web", "latency_ms", 300, constant(90).with(130, onset, ongoing))

		for i := range 100 {
			s.gauge(fmt.Sprint("service", i), "latency_ms", 300, constant(50))
		}
		check(t, s.analyze(), outcome{"api", onset + 150, ongoing})
	}
}

func TestSlowDrift(t *testing.T) {
	const hour = 3600
	growth := func(initial, hourly float64) curve {
		return func(t int) float64 { return initial * math.Pow(hourly, float64(t)/hour) }
	}
	for name, test := range map[string]struct {
		metric      string
		value, load curve
		want        []string
	}{
		"latency": {"latency_ms", growth(50, 8), constant(10), []string{"api"}},
		"memory":  {"rss_bytes", growth(2e8, 6), constant(10), []string{"api"}},
		"mild":    {"latency_ms", growth(50, 2), constant(10), nil},
		"small":   {"rss_bytes", growth(1e7, 6), constant(10), nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(hour)
			s.gauge("api", test.metric, 15, test.value)
			s.gauge("api", "requests_per_second", 15, test.load)
			checkCauses(t, s.analyze(), test.want...)
		})
	}
}

func TestNewSymptomsAfterDismissalAreAnotherIncident(t *testing.T) {
	s := newSystem(500)
	s.chain(constant(20), healthy("web"), healthy("api").slow(200, 500).failing(0.5, 400, 500))
	merged := rca.Analyze(&s.Snapshot, rca.Model{})
	checkCauses(t, merged, "api")
	known := incident.Known{Window: merged[0].Window, Ongoing: true, Dismissed: at(300)}
	check(t, rca.Analyze(&s.Snapshot, rca.Model{}, known), outcome{"api", 200, ongoing}, outcome{"api", 400, ongoing})
}

func TestCPUUsageAfterScalingDoesNotProlongIncident(t *testing.T) {
	s := newSystem(500)
	s.chain(constant(20), healthy("api").slow(200, 300))
	s.gauge("api", "process.cpu.utilization", 5, constant(0.19).with(0.97, 200, 300).with(0.5, 300, 500))
	s.Changes = []evidence.Change{{Time: at(300), Kind: evidence.Scale, Entity: "api"}}
	check(t, rca.Analyze(&s.Snapshot, rca.Model{}), outcome{"api", 200, 300})
}
