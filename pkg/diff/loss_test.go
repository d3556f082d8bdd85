package diff

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
)

// exporter sends a signal at a fixed interval. Its times count from the start of the period.
type exporter struct {
	service, replica string
	signal           entity.Signal
	every, offset    time.Duration
	// The windows after from, up to until, are missing.
	from, until time.Duration
}

func (e exporter) lacks(from, until time.Duration) exporter {
	e.from = from
	e.until = until

	return e
}

func (e exporter) sender(end int64) Sender {
	s := Sender{Sender: identity.Sender{Signal: e.signal}}
	s.Resource = entity.Resource{Service: entity.Service{Name: e.service}, Instance: e.replica}

	for at := e.offset - 10*time.Minute; periodStart+at.Milliseconds() <= end; at += e.every {
		if at <= e.from || at > e.until {
			s.Windows = append(s.Windows, periodStart+at.Milliseconds())
		}
	}

	return s
}

func TestSharedGapIsNoSilence(t *testing.T) {
	const (
		s       = time.Second
		forever = time.Hour
	)

	var (
		webSpans      = exporter{service: "web", replica: "a", signal: entity.Traces, every: 5 * s}
		webMetrics    = exporter{service: "web", replica: "a", signal: entity.Metrics, every: 10 * s}
		peerSpans     = exporter{service: "web", replica: "b", signal: entity.Traces, every: 5 * s}
		peerMetrics   = exporter{service: "web", replica: "b", signal: entity.Metrics, every: 10 * s, offset: 5 * s}
		workerSpans   = exporter{service: "worker", signal: entity.Traces, every: 5 * s}
		workerMetrics = exporter{service: "worker", signal: entity.Metrics, every: 10 * s}
		// These export each minute.
		db    = exporter{service: "db", signal: entity.Metrics, every: 60 * s}
		cache = exporter{service: "cache", signal: entity.Metrics, every: 60 * s}
		queue = exporter{service: "queue", signal: entity.Metrics, every: 60 * s, offset: 5 * s}
	)

	outage := func(from, until time.Duration, others ...exporter) []exporter {
		for _, e := range []exporter{webSpans, webMetrics, peerSpans, peerMetrics, workerSpans, workerMetrics} {
			others = append(others, e.lacks(from, until))
		}

		return others
	}

	tests := []struct {
		name       string
		exporters  []exporter
		end        time.Duration
		wantSilent []string
	}{
		{name: "the outage has ended", exporters: outage(40*s, 90*s), end: 180 * s},
		{name: "the period ends just after the outage", exporters: outage(40*s, 60*s), end: 70 * s},
		{name: "the period ends in the outage", exporters: outage(40*s, forever), end: 70 * s},
		{name: "the period begins with the outage", exporters: outage(0, 30*s), end: 60 * s},
		{name: "a rare export was due in the outage", exporters: outage(50*s, 70*s, db.lacks(50*s, 70*s)), end: 115 * s},
		{name: "the next export is missing too", exporters: outage(50*s, 70*s, db.lacks(50*s, forever)), end: 150 * s, wantSilent: []string{"db"}},
		{name: "the export was due after the outage", exporters: outage(10*s, 30*s, db.lacks(10*s, forever)), end: 90 * s, wantSilent: []string{"db"}},
		{name: "one sender repeats its exports", exporters: outage(40*s, 90*s, db, queue), end: 180 * s},
		{
			name: "only metrics are lost at the end of the period", end: 60 * s,
			exporters: []exporter{webSpans, webMetrics.lacks(40*s, forever), workerSpans, workerMetrics.lacks(40*s, forever)},
		},
		{
			name:      "a real pause is shorter than the outage",
			exporters: outage(90*s, 140*s, exporter{service: "db", signal: entity.Metrics, every: 10 * s}.lacks(20*s, 40*s)), end: 180 * s,
			wantSilent: []string{"db"},
		},
		{
			name:      "two services stop, and a third exports on time",
			exporters: []exporter{db.lacks(0, forever), cache.lacks(0, forever), queue}, end: 80 * s, wantSilent: []string{"cache", "db"},
		},
		{
			name:      "an entry stops, and its idle callee exports on time",
			exporters: []exporter{webSpans.lacks(0, forever), webMetrics.lacks(0, forever), workerSpans.lacks(0, forever), workerMetrics}, end: 60 * s,
			wantSilent: []string{"web"},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			in := &newShop().Input
			in.Period.End = periodStart + test.end.Milliseconds()
			in.Settled = in.Period.End

			for _, e := range test.exporters {
				in.Senders = append(in.Senders, e.sender(in.Period.End))
			}

			findings, err := Compare(in, identity.New(nil, nil, nil))
			require.NoError(t, err)

			var silent []string

			for _, f := range findings {
				if len(f.facts) > 0 && f.facts[0].Symptom == fact.Silence && f.facts[0].Strength == 1 {
					silent = append(silent, f.Source.Service)
				}
			}

			slices.Sort(silent)
			require.Equal(t, test.wantSilent, silent)
		})
	}
}

func TestSilenceIsConfinedIfAnotherReplicaSendsMetrics(t *testing.T) {
	a := exporter{service: "web", replica: "a", signal: entity.Metrics, every: time.Minute}
	b := exporter{service: "web", replica: "b", signal: entity.Metrics, every: time.Minute, offset: 40 * time.Second}

	for _, test := range []struct {
		name         string
		peer         exporter
		end          time.Duration
		wantConfined bool
	}{
		{name: "the other replica reports", peer: b, end: 2 * time.Minute, wantConfined: true},
		{name: "both have stopped", peer: b.lacks(45*time.Second, time.Hour), end: 2 * time.Minute},
		{name: "the other replica is not due yet", peer: b.lacks(45*time.Second, time.Hour), end: 70 * time.Second},
	} {
		t.Run(test.name, func(t *testing.T) {
			in := &newShop().Input
			in.Period.End = periodStart + test.end.Milliseconds()
			in.Settled = in.Period.End
			in.Senders = []Sender{a.lacks(45*time.Second, time.Hour).sender(in.Period.End), test.peer.sender(in.Period.End)}

			findings, err := Compare(in, identity.New(nil, nil, nil))
			require.NoError(t, err)
			require.Equal(t, test.wantConfined, findings[0].facts[0].Replica == "a")
		})
	}
}

func TestRequestsDoNotFallWhileTheirTelemetryIsLost(t *testing.T) {
	web := exporter{service: "web", replica: "a", signal: entity.Traces, every: 5 * time.Second}
	worker := exporter{service: "worker", replica: "a", signal: entity.Traces, every: 5 * time.Second}

	for lostUntil, wantFall := range map[time.Duration]bool{0: true, 35 * time.Second: false} {
		s := newShop()
		s.Senders = []Sender{web.lacks(0, lostUntil).sender(periodEnd), worker.lacks(0, lostUntil).sender(periodEnd)}
		s.job.perMinute /= 5

		falls := s.facts(t, func(f *fact.Fact) bool { return f.Symptom == fact.TrafficDown })
		require.Equal(t, wantFall, len(falls) > 0)
	}
}
