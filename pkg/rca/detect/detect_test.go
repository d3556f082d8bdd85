package detect_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
)

const seeds = 5

func busy(faults ...fault) route {
	return route{name: "GET /", perSecond: 2, failing: 0.001, faults: faults}
}

func rare(faults ...fault) route {
	return route{name: "GET /invoice", perSecond: 1.0 / 60, faults: faults}
}

func TestHealthyTrafficRaisesNoAlert(t *testing.T) {
	flaky := route{name: "GET /beacon", perSecond: 0.5, failing: 0.1}

	for seed := range uint64(seeds) {
		assert.Empty(t, ledger{seed: seed, routes: []route{busy(), rare(), flaky}}.periods(3*hour), "seed %d", seed)
	}
}

func TestFaultPagesOnceAndResolvesAfterItsEnd(t *testing.T) {
	for name, c := range map[string]struct {
		harmed route
		kind   harm.Kind
		// These are the longest delays of the page and of the resolution.
		page, resolution time.Duration
	}{
		"failures after one minute": {busy(fault{from: minute, to: 4 * minute, failing: 1}), harm.Failed, 20 * time.Second, minute},
		"slowdown after one minute": {busy(fault{from: minute, to: 4 * minute, slower: 10}), harm.Slow, minute, 30 * time.Second},
		"three times slower":        {busy(fault{from: hour, to: 2 * hour, slower: 3}), harm.Slow, 2 * minute, minute},
		"rare route":                {rare(fault{from: hour, to: 3 * hour, failing: 1}), harm.Failed, 15 * minute, 30 * minute},
		"creep":                     {busy(fault{from: 3 * hour, to: 6 * hour, slower: 8, isRamp: true}), harm.Slow, hour, minute},
		"two percent":               {busy(fault{from: hour, to: 3 * hour, failing: 0.02}), harm.Failed, 30 * minute, hour},
	} {
		t.Run(name, func(t *testing.T) {
			from, to := c.harmed.faults[0].from, c.harmed.faults[len(c.harmed.faults)-1].to

			for seed := range uint64(seeds) {
				l := ledger{seed: seed, routes: []route{c.harmed, {name: "GET /other", perSecond: 1}}}

				periods := slices.DeleteFunc(l.periods(to+c.resolution), func(p *period) bool { return p.paged == 0 })
				require.Len(t, periods, 1, "seed %d", seed)

				p := periods[0]
				assert.Equal(t, c.kind, p.Kind)
				assert.True(t, p.Covers(operation(c.harmed.name)), "seed %d", seed)
				assert.Greater(t, p.paged, from, "seed %d", seed)
				assert.LessOrEqual(t, p.paged, from+c.page, "seed %d", seed)
				assert.Greater(t, p.resolved, to, "seed %d", seed)
			}
		})
	}
}

func TestOutageIsNotEscalatedRightAfterItsPage(t *testing.T) {
	for _, perSecond := range []float64{0.7, 1} {
		for seed := range uint64(seeds) {
			r := route{name: "GET /", perSecond: perSecond, faults: []fault{{from: 10 * minute, to: 15 * minute, failing: 1}}}
			events := ledger{seed: seed, routes: []route{r}}.fold(detect.NewState(), 0, 12*minute)
			events = slices.DeleteFunc(events, func(e detect.Event) bool { return e.Alert.Severity == harm.Info })

			require.NotEmpty(t, events)
			first, last := events[0], events[len(events)-1]

			assert.Equal(t, harm.Critical, last.Alert.Severity)
			assert.True(t, len(events) == 1 || last.Time.Sub(first.Time) >= 15*time.Second, "%v/s, seed %d", perSecond, seed)
		}
	}
}

func TestFewFailuresOfARareRouteAreAWarning(t *testing.T) {
	r := route{name: "GET /", perSecond: 0.1, faults: []fault{{from: hour, to: hour + 2*minute, failing: 1}}}

	periods := ledger{routes: []route{r}}.periods(2 * hour)
	require.Len(t, periods, 1)
	assert.Equal(t, harm.Warning, periods[0].Severity)
}

func TestSmallBurstsKeepTheirAlertOpen(t *testing.T) {
	faults := []fault{
		{from: 2*hour - 10*minute, to: 2*hour - 10*minute + 30*time.Second, failing: 1},
		{from: 2 * hour, to: 2*hour + 30*time.Second, failing: 1},
	}
	for from := 2*hour + 10*minute; from < 3*hour; from += 10 * minute {
		faults = append(faults, fault{from: from, to: from + 15*time.Second, failing: 1, traffic: 0.1})
	}

	periods := ledger{routes: []route{busy(faults...)}}.periods(3 * hour)
	require.Len(t, periods, 2)
	assert.Zero(t, periods[1].resolved)
}

func TestBurstsEndInAnAlertThatStaysOpen(t *testing.T) {
	for _, c := range []struct {
		burst, pause time.Duration
		wantPages    int
	}{
		{burst: 30 * time.Second, pause: 9 * minute, wantPages: 2},
		{burst: 2 * minute, pause: 4 * minute, wantPages: 3},
		{burst: 3 * minute, pause: 7 * minute, wantPages: 3},
		{burst: 10 * minute, pause: 14 * minute, wantPages: 3},
	} {
		var faults []fault
		for from := 2 * hour; from < 4*hour; from += c.burst + c.pause {
			faults = append(faults, fault{from: from, to: from + c.burst, failing: 1})
		}

		// The first burst resolves, because nothing shows that it will return.
		periods := ledger{routes: []route{busy(faults...)}}.periods(6 * hour)
		require.Len(t, periods, c.wantPages, "%v", c)
		assert.Greater(t, periods[c.wantPages-1].resolved, faults[len(faults)-1].to, "%v", c)
	}
}

// twoBursts returns failures whose alert is held open from 2h10m to about 2h36m.
func twoBursts() []fault {
	return []fault{
		{from: 2*hour + minute, to: 2*hour + 2*minute, failing: 1},
		{from: 2*hour + 10*minute, to: 2*hour + 12*minute, failing: 1},
	}
}

func TestHarmThatReturnsAfterADeployIsAnotherAlert(t *testing.T) {
	const onset = 2*hour + 22*minute

	for _, lead := range []time.Duration{0, 2 * minute, 7 * minute} {
		faults := append(twoBursts(), fault{from: onset, to: 3 * hour, failing: 1})

		periods := ledger{routes: []route{busy(faults...)}, deploys: []time.Duration{onset - lead}}.periods(3 * hour)
		require.Len(t, periods, 3, "%v", lead)

		assert.NotEqual(t, periods[1].ID, periods[2].ID, "%v", lead)
		assert.Equal(t, monday.Add(onset), periods[2].Range.Start, "%v", lead)
		assert.InDelta(t, onset.Seconds(), periods[2].paged.Seconds(), 30, "%v", lead)

		// Users are not told of a recovery while the new harm continues.
		assert.Zero(t, periods[1].resolved, "%v", lead)
	}
}

func TestDeployResolvesHeldAlertAfterOnePauseWithoutHarm(t *testing.T) {
	const deploy, pause = 2*hour + 14*minute, 8 * minute

	periods := ledger{routes: []route{busy(twoBursts()...)}, deploys: []time.Duration{deploy}}.periods(3 * hour)
	require.Len(t, periods, 2)

	assert.Greater(t, periods[1].resolved, deploy+pause)
	assert.Less(t, periods[1].resolved, deploy+pause+2*minute)
}

func TestBurstsThatBecomeContinuousPageAgain(t *testing.T) {
	const onset = 2*hour + 22*minute

	for seed := range uint64(seeds) {
		faults := append(twoBursts(), fault{from: onset, to: 4 * hour, failing: 1})

		periods := ledger{seed: seed, routes: []route{busy(faults...)}}.periods(5 * hour)
		require.Len(t, periods, 3, "seed %d", seed)

		bursts, outage := periods[1], periods[2]
		assert.InDelta(t, (onset + 6*minute).Seconds(), outage.paged.Seconds(), 60, "seed %d", seed)
		assert.Equal(t, bursts.Range.End, outage.Range.Start, "seed %d", seed)
		assert.InDelta(t, outage.resolved.Seconds(), bursts.resolved.Seconds(), 5, "seed %d", seed)
		assert.InDelta(t, (4 * hour).Seconds(), outage.resolved.Seconds(), 60, "seed %d", seed)
	}
}

func TestContinuousHarmThatHasReopenedItsAlertDoesNotPageAgain(t *testing.T) {
	faults := twoBursts()
	faults[1].to = 3 * hour

	assert.Len(t, ledger{routes: []route{busy(faults...)}}.periods(4*hour), 2)
}

func TestContinuousHarmThatHasEscalatedItsAlertDoesNotPageAgain(t *testing.T) {
	r := busy(
		fault{from: 2*hour - 10*minute, to: 2*hour - 7*minute, failing: 0.1},
		fault{from: 2 * hour, to: 2*hour + 3*minute, failing: 0.1},
		fault{from: 2*hour + 10*minute, to: 2*hour + 13*minute, failing: 0.1},
		fault{from: 2*hour + 22*minute, to: 3 * hour, failing: 1},
	)

	periods := ledger{routes: []route{r}}.periods(4 * hour)
	require.NotEmpty(t, periods)

	last := periods[len(periods)-1]
	assert.Equal(t, periods[1].ID, last.ID)
	assert.Equal(t, harm.Critical, last.Severity)
}

func TestBurstReopensOnlyTheAlertOfItsOperation(t *testing.T) {
	routes := []route{{name: "POST /checkout", perSecond: 1}, {name: "POST /refund", perSecond: 1}}

	for n := range 8 {
		from := 2*hour + time.Duration(n)*7*minute
		routes[n%2].faults = append(routes[n%2].faults, fault{from: from + minute, to: from + 2*minute, failing: 1})
	}

	periods := ledger{routes: routes}.periods(3*hour + 5*minute)
	require.Len(t, periods, 4)

	for n, p := range periods {
		assert.Equal(t, periods[n%2].ID, p.ID)
		assert.InDelta(t, routes[n%2].faults[n/2].from.Seconds(), p.opened.Seconds(), 30)
		assert.Len(t, p.Members, 1)
	}
}

func TestBurstsContinueTheirAlertWhileALaterOneFires(t *testing.T) {
	checkout := route{name: "POST /checkout", perSecond: 5}
	for from := 2 * hour; from < 3*hour; from += 10 * minute {
		checkout.faults = append(checkout.faults, fault{from: from, to: from + 30*time.Second, failing: 1})
	}

	beacon := route{name: "GET /beacon", perSecond: 1, faults: []fault{{from: 2*hour + 5*minute, to: 4 * hour, failing: 1}}}

	periods := ledger{routes: []route{checkout, beacon}}.periods(3 * hour)
	require.Len(t, periods, 3)
	assert.Equal(t, periods[0].ID, periods[2].ID)
}

func TestLackOfRequestsIsNoPauseOfTheHarm(t *testing.T) {
	r := busy(fault{from: 2 * hour, to: 3 * hour, failing: 1}, fault{from: 2*hour + 20*minute, to: 2*hour + 40*minute, traffic: 1e-9})

	periods := ledger{routes: []route{r}}.periods(4 * hour)
	require.Len(t, periods, 1)
	assert.InDelta(t, (3 * hour).Minutes(), periods[0].resolved.Minutes(), 1)
}

func TestOperationThatHasAlwaysFailedIsInfo(t *testing.T) {
	for _, perSecond := range []float64{2, 0.1, 0.03} {
		for seed := range uint64(seeds) {
			broken := route{name: "GET /cart", perSecond: perSecond, failing: 1}

			periods := ledger{seed: seed, routes: []route{busy(), broken}}.periods(hour)
			require.Len(t, periods, 1, "%v per second, seed %d", perSecond, seed)

			assert.True(t, periods[0].Chronic, "%v per second, seed %d", perSecond, seed)
			assert.Zero(t, periods[0].paged)
			assert.Zero(t, periods[0].resolved)
		}
	}
}

func TestChronicAlertResolvesWhenItsOperationWorks(t *testing.T) {
	fixed := route{name: "GET /cart", perSecond: 1, faults: []fault{{to: 10 * minute, failing: 1}, {from: 20 * minute, to: hour, failing: 1}}}

	periods := ledger{routes: []route{busy(), fixed}}.periods(25 * minute)
	require.Len(t, periods, 2)

	assert.Greater(t, periods[0].resolved, 10*minute)
	assert.Greater(t, periods[1].paged, 20*minute)
}

func TestSlowerDeployIsInfoUntilItIsAdopted(t *testing.T) {
	for seed := range uint64(seeds) {
		l := ledger{seed: seed, routes: []route{busy(fault{from: hour, to: day, slower: 1.6})}, deploys: []time.Duration{hour}}

		periods := l.periods(4 * hour)
		require.Len(t, periods, 1, "seed %d", seed)

		assert.Zero(t, periods[0].paged)
		assert.Less(t, periods[0].opened, hour+5*minute)
		assert.True(t, periods[0].Adopted)
	}
}

func TestSlowdownThatHasPagedIsAdoptedOnlyAfterAUserResolvesIt(t *testing.T) {
	l := ledger{routes: []route{busy(fault{from: hour, to: day, slower: 5})}}
	s := detect.NewState()

	periods := periodsOf(l.fold(s, 0, 4*hour))
	require.Len(t, periods, 1)
	require.Zero(t, periods[0].resolved)

	w := l.window(4*hour + baseline.Resolution)
	w.Dismissed = []incident.Known{{Window: evidence.Window{Fault: periods[0].Range}, Entities: []string{"web"}, Dismissed: s.Time}}

	events := s.Step(w)
	require.Len(t, events, 1)
	assert.True(t, events[0].Alert.Adopted)
	assert.Empty(t, l.fold(s, 4*hour+baseline.Resolution, 5*hour))
}

func TestFailuresOfAnotherOperationAreNews(t *testing.T) {
	beacon := route{name: "GET /beacon", perSecond: 2, faults: []fault{{from: 5 * minute, to: hour, failing: 1}}}
	checkout := route{name: "POST /checkout", perSecond: 1, faults: []fault{{from: 15 * minute, to: hour, failing: 1}}}

	periods := ledger{routes: []route{beacon, checkout}}.periods(20 * minute)
	require.Len(t, periods, 2)

	require.Len(t, periods[1].Members, 1)
	assert.Equal(t, operation(checkout.name), periods[1].Members[0].Operation)
	assert.Equal(t, monday.Add(15*minute), periods[1].Members[0].Since)
	assert.Greater(t, periods[1].paged, 15*minute)
}

func TestBriefStallDoesNotExcuseALastingSlowdown(t *testing.T) {
	stall := fault{from: 10 * minute, to: 10*minute + 30*time.Second, slower: 50}

	periods := ledger{routes: []route{busy(stall, fault{from: hour, to: 2 * hour, slower: 4})}}.periods(hour + 3*minute)
	require.Len(t, periods, 2)

	assert.Zero(t, periods[0].paged)
	assert.NotZero(t, periods[1].paged)
}

func TestAlertWhoseRequestsStoppedLongAgoResolvesWithAnEvent(t *testing.T) {
	l := ledger{routes: []route{busy(fault{from: 5 * minute, to: 6 * minute, failing: 1})}}
	s := detect.NewState()

	events := l.fold(s, 0, 6*minute)
	events = append(events, l.fold(s, day, day+minute)...)

	periods := periodsOf(events)
	require.Len(t, periods, 1)
	assert.NotZero(t, periods[0].resolved)
}

func TestMorningWithoutItsTrafficPages(t *testing.T) {
	const friday = 4 * day

	steady := route{name: "GET /", perSecond: 0.1}
	for midnight := time.Duration(0); midnight < friday; midnight += day {
		steady.faults = append(steady.faults, fault{from: midnight + 8*hour, to: midnight + 18*hour, traffic: 6})
	}

	steady.faults = append(steady.faults, fault{from: friday + 12*hour, to: friday + 18*hour, traffic: 6})

	periods := ledger{routes: []route{steady}, step: minute}.periods(friday + 14*hour)
	require.Len(t, periods, 1)

	assert.Equal(t, harm.Missing, periods[0].Kind)
	assert.InDelta(t, friday+9*hour, periods[0].paged, float64(30*minute))
	assert.Greater(t, periods[0].resolved, friday+12*hour)
}

func TestOrdinaryPauseIgnoresTheTwoLongest(t *testing.T) {
	l := ledger{routes: []route{{name: "GET /", perSecond: 10}}}
	s := detect.NewState()
	s.Step(l.window(minute))

	for _, pause := range []time.Duration{hour, 5 * minute, 30 * minute} {
		require.Zero(t, s.OrdinaryPause())
		s.Step(l.window(s.Time.Sub(monday) + pause))

		for range 60 {
			s.Step(l.window(s.Time.Sub(monday) + baseline.Resolution))
		}
	}

	assert.Equal(t, 5*minute, s.OrdinaryPause())
}

func TestLongestPauseOfSparseTrafficIsOrdinaryOnItsFirstDay(t *testing.T) {
	l := ledger{routes: []route{{name: "GET /", perSecond: 10}}}
	s := detect.NewState()
	s.Step(l.window(minute))

	for _, pause := range []time.Duration{minute, hour, 5 * minute, 30 * minute} {
		s.Step(l.window(s.Time.Sub(monday) + pause))
	}

	assert.Equal(t, hour, s.OrdinaryPause())

	s.Step(l.window(26 * hour))
	assert.Equal(t, 30*minute, s.OrdinaryPause())
}

func TestLimitOfProfilesKeepsThoseInUse(t *testing.T) {
	s := detect.NewState()

	for window := range 24 {
		l := ledger{routes: []route{{name: "GET /", perSecond: 10}}}
		for i := range 500 {
			l.routes = append(l.routes, route{name: fmt.Sprint("GET /", window, "/", i), perSecond: 1})
		}

		s.Step(l.window(time.Duration(window+1) * baseline.Resolution))
	}

	assert.InDelta(t, 9500, len(s.Profiles), 500)
	assert.Less(t, s.Profiles[operation("GET /")].Since, monday.Add(baseline.MinHistory))
}

func BenchmarkStep(b *testing.B) {
	const entries, distinct = 5000, 24

	var l ledger
	for i := range entries {
		l.routes = append(l.routes, route{name: fmt.Sprint("GET /", i), perSecond: 1, failing: 0.001})
	}

	// Each service has ten operations.
	var windows []detect.Window
	for n := range distinct {
		w := l.window(time.Duration(n+1) * baseline.Resolution)
		for _, e := range w.Entries {
			e.Entity = e.Operation[:max(len("GET /0"), len(e.Operation)-1)]
			e.Charges[0].Owner = e.Entity
		}

		slices.SortStableFunc(w.Entries, func(a, b detect.Entry) int { return cmp.Compare(a.Entity, b.Entity) })
		windows = append(windows, w)
	}

	s := detect.NewState()
	step := func() {
		w := windows[s.Windows%distinct]
		w.End = monday.Add(time.Duration(s.Windows+1) * baseline.Resolution)

		for _, e := range w.Entries {
			e.Times[0] = w.End
		}

		s.Step(w)
	}

	for range distinct {
		step()
	}

	b.ReportAllocs()

	for b.Loop() {
		step()
	}
}

func TestBurstsWithBriefPausesOpenTheirAlertAtMostTwice(t *testing.T) {
	for _, start := range []time.Duration{3 * minute, 2 * hour} {
		for _, perSecond := range []float64{1, 2, 4, 8} {
			for _, pause := range []time.Duration{30 * time.Second, 50 * time.Second, 90 * time.Second} {
				r := route{name: "GET /", perSecond: perSecond}
				for n := range 6 {
					from := start + time.Duration(n)*(30*time.Second+pause)
					r.faults = append(r.faults, fault{from: from, to: from + 30*time.Second, failing: 1})
				}

				periods := ledger{routes: []route{r}}.periods(start + 15*minute)
				assert.LessOrEqual(t, len(periods), 2, "%v per second from %v with pauses of %v", perSecond, start, pause)
			}
		}
	}
}

func TestSlowFirstMinuteDoesNotHideALaterSlowdown(t *testing.T) {
	for seed := range uint64(seeds) {
		r := route{name: "GET /", perSecond: 1, faults: []fault{
			{from: 0, to: minute, slower: 20},
			{from: 3 * minute, to: 10 * minute, slower: 6},
		}}

		periods := ledger{seed: seed, routes: []route{r}}.periods(10 * minute)
		require.Len(t, periods, 1, "seed %d", seed)
		assert.InDelta(t, (4 * minute).Seconds(), periods[0].paged.Seconds(), 30, "seed %d", seed)
	}
}
