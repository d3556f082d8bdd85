package rca_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/recovery"
)

// The requests of an outage stop in this window.
const outageStart = 120

// outage describes which telemetry is absent from outageStart until a window.
type outage struct {
	until int
	// entries has operations. spans and metrics have services.
	entries, spans, metrics []string
	// scraped is true if metrics are pulled, so that the scraper reports a service that has stopped.
	scraped bool
}

func (o outage) simulate() *evidence.Snapshot {
	s := simulate(1)
	s.Series = nil
	until := cmp.Or(o.until, ledgerWindows)

	for i := range s.Entries {
		e := &s.Entries[i]
		if !slices.Contains(o.entries, e.Operation) {
			continue
		}

		columns := []*[]float64{&e.Requests, &e.Timed}
		for j := range e.Charges {
			columns = append(columns, e.Charges[j].Columns()...)
		}

		for _, column := range columns {
			*column = slices.Delete(*column, outageStart, until)
		}

		e.Times = slices.Delete(e.Times, outageStart, until)
	}

	add := func(series evidence.Series, every int, isAbsent bool, absentValue ...float64) {
		for w := 0; w < ledgerWindows; w += every {
			values := []float64{1}
			if isAbsent && outageStart <= w && w < until {
				values = absentValue
			}

			for _, v := range values {
				series.Times = append(series.Times, windowTime(w))
				series.Values = append(series.Values, v)
			}
		}

		s.Series = append(s.Series, series)
	}

	for _, id := range []string{"ads", "orders", "pay", "search", "web"} {
		isStopped := slices.Contains(o.metrics, id)
		add(evidence.Series{Entity: id, Source: evidence.Spans, Signal: evidence.Items}, 1, slices.Contains(o.spans, id))
		add(evidence.Series{Entity: id, Source: evidence.Metrics, Signal: evidence.Items}, 3, isStopped && !o.scraped)

		if o.scraped {
			add(evidence.Series{Entity: id, Source: evidence.Metrics, Name: "up"}, 3, isStopped, 0)
		}
	}
	return s
}

var (
	allOperations = []string{"GET /search", "POST /checkout"}
	allServices   = []string{"ads", "orders", "pay", "search", "web"}

	deadEntry    = outage{entries: allOperations, spans: allServices, metrics: []string{"web"}}
	frozenCallee = outage{entries: []string{"POST /checkout"}, spans: []string{"orders", "pay"}, metrics: []string{"orders"}}
)

func TestRequestsWithoutSpansAreHarmIfAServiceStoppedWithThem(t *testing.T) {
	for name, c := range map[string]struct {
		outage outage
		want   []string
	}{
		"dead entry":              {deadEntry, []string{"web down"}},
		"frozen callee":           {frozenCallee, []string{"orders down"}},
		"route is no longer used": {outage: outage{entries: []string{"POST /checkout"}, spans: []string{"orders", "pay"}}},
	} {
		for _, scraped := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", scraped: ", scraped), func(t *testing.T) {
				c.outage.scraped = scraped

				incidents := rca.Analyze(c.outage.simulate(), rca.Model{})
				require.Equal(t, c.want, causesOf(incidents))

				for _, i := range incidents {
					assert.Equal(t, incident.Critical, i.Severity)
					assert.Equal(t, rank.Likely, i.Diagnosis.Verdict)
					assert.Equal(t, windowTime(outageStart-1), i.Window.Fault.Start)
					assert.True(t, i.Ongoing)
				}
			})
		}
	}
}

func TestEntryWhoseCalleesStillWorkHasOnlyLostItsTelemetry(t *testing.T) {
	s := outage{entries: allOperations, spans: []string{"web"}, metrics: []string{"web"}}.simulate()
	for _, i := range rca.Analyze(s, rca.Model{}) {
		assert.True(t, i.TelemetryLost, causeOf(i))
	}
}

func TestEntryThatIsScaledToZeroIsNoOutage(t *testing.T) {
	s := deadEntry.simulate()
	s.Changes = []evidence.Change{{Time: windowTime(outageStart - 1), Kind: evidence.Scale, Entity: "web", Reason: "ScalingReplicaSet"}}
	assert.Empty(t, rca.Analyze(s, rca.Model{}))
}

func TestRecoveryFromAnOutageIsVerifiedByItsRequests(t *testing.T) {
	const restart = 180

	for until, want := range map[int]recovery.State{restart: recovery.Recovered, ledgerWindows - 3: recovery.Unstable, ledgerWindows: recovery.NotRecovered} {
		o := frozenCallee
		o.until = until

		s := o.simulate()
		found := incidentIn(t, rca.Analyze(s, rca.Model{}), "orders")
		assert.Equal(t, want, checkRecovery(s, found, restart), "until window %d", until)
	}
}

func TestOutageOfAllTelemetryIsNoAbsenceOfRequests(t *testing.T) {
	s := outage{until: outageStart + 48, entries: allOperations, spans: allServices, metrics: allServices}.simulate()
	requests := evidence.Series{Entity: "web", Source: evidence.Spans, Signal: evidence.Requests}

	// The metrics resume first.
	for _, at := range slices.Delete(slices.Clone(s.Entries[0].Times), outageStart, outageStart+1) {
		requests.Times = append(requests.Times, at)
		requests.Values = append(requests.Values, 16)
		requests.Counts = append(requests.Counts, 80)
	}

	s.Series = append(s.Series, requests)
	assert.Empty(t, causesOf(rca.Analyze(s, rca.Model{})))
}

func TestRequestsThatStopEndingDoNotResolveTheirFailures(t *testing.T) {
	s := outage{entries: []string{"POST /checkout"}}.simulate()

	checkout := &s.Entries[1]
	pay := checkout.Charges[slices.IndexFunc(checkout.Charges, func(c evidence.Charge) bool { return c.Owner == "pay" })]
	copy(pay.Failed[outageStart-20:], checkout.Requests[outageStart-20:])

	assert.True(t, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Ongoing)
}

func TestEntryThatWasDeletedIsNoOutage(t *testing.T) {
	s := deadEntry.simulate()
	s.Edits = []evidence.Edit{{Entity: "web", Edit: kube.Edit{Time: windowTime(outageStart - 1).UTC(), Object: objectOf("Deployment", "web"), Operation: kube.Deleted}}}

	assert.Empty(t, causesOf(rca.Analyze(s, rca.Model{})))
}

// earlierDays returns a checkpoint in which web had requests on each of some days, except in a pause. The pause is
// relative to the time of an outage.
func earlierDays(t *testing.T, days int, pauseStart, pauseEnd time.Duration) []byte {
	const day = 24 * time.Hour

	web := new(detect.Service)
	for lag := time.Duration(days) * day; lag > 0; lag -= day {
		for offset := -day / 2; offset < day/2; offset += time.Minute {
			if offset < pauseStart || offset >= pauseEnd {
				web.Traffic.Add(windowTime(outageStart).Add(offset-lag), time.Minute, 10)
			}
		}
	}

	state := detect.NewState()
	state.Time = ledgerStart
	state.Services["web"] = web

	checkpoint, err := state.Encode()
	require.NoError(t, err)
	return checkpoint
}

func TestAbsentRequestsAreComparedWithTheUsualPauses(t *testing.T) {
	for name, c := range map[string]struct {
		days                 int
		pauseStart, pauseEnd time.Duration
		// These tell whether a service that is running, and one that has stopped, have an incident.
		isAbsence, isOutage bool
	}{
		"new tenant":        {isAbsence: true, isOutage: true},
		"steady traffic":    {days: 3, isAbsence: true, isOutage: true},
		"closing time":      {days: 2, pauseEnd: 8 * time.Hour},
		"closes later":      {days: 2, pauseStart: 5 * time.Minute, pauseEnd: 8 * time.Hour},
		"second night":      {days: 1, pauseEnd: 8 * time.Hour, isAbsence: true, isOutage: true},
		"an hour too early": {days: 3, pauseStart: time.Hour, pauseEnd: 8 * time.Hour, isAbsence: true, isOutage: true},
		"usually brief":     {days: 3, pauseEnd: 2 * time.Minute, isAbsence: true, isOutage: true},
		"visit at night":    {days: 3, pauseStart: -4 * time.Hour, pauseEnd: 4 * time.Hour, isOutage: true},
		"after the night":   {days: 3, pauseStart: -8 * time.Hour, pauseEnd: -time.Hour, isAbsence: true, isOutage: true},
	} {
		t.Run(name, func(t *testing.T) {
			isMissing := func(o outage) bool {
				s := o.simulate()
				s.Checkpoint = earlierDays(t, c.days, c.pauseStart, c.pauseEnd)

				e := s.Entries[0]
				s.Series = append(s.Series, evidence.Series{
					Entity: "web", Source: evidence.Spans, Signal: evidence.Requests, Times: e.Times, Values: e.Requests, Counts: e.Requests,
				})

				return slices.ContainsFunc(rca.Analyze(s, rca.Model{}), func(i rca.Incident) bool { return i.Episodes[0].Harm == "missing" })
			}

			assert.Equal(t, c.isAbsence, isMissing(outage{entries: allOperations, spans: allServices}), "running")
			assert.Equal(t, c.isOutage, isMissing(deadEntry), "stopped")
		})
	}
}

func TestOutageThatBeginsWithAnotherFault(t *testing.T) {
	s := frozenCallee.simulate()

	search := &s.Entries[0]
	ads := search.Charges[slices.IndexFunc(search.Charges, func(c evidence.Charge) bool { return c.Owner == "ads" })]
	copy(ads.Failed[outageStart:], search.Requests[outageStart:])

	assert.Len(t, rca.Analyze(s, rca.Model{}), 2)
}
