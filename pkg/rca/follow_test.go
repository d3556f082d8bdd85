package rca

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/profile"
)

const blog, shop = "api,namespace=blog", "api,namespace=shop"

func second(n int) evidence.Time { return evidence.Time(n * 1000) }

// call returns an entry of a client with one window, which ends at 110 s. Each request calls an owner.
func call(client, owner string, succeeded, failed float64) *evidence.Entry {
	c := evidence.Charge{Owner: owner, Client: client, Part: evidence.PartDependency}
	for _, column := range c.Columns() {
		*column = []float64{0}
	}

	c.Calls[0] = succeeded
	c.Seconds[0] = succeeded
	c.Failed[0] = failed

	return &evidence.Entry{
		Entity: client, Times: []evidence.Time{second(110)}, Requests: []float64{succeeded + failed}, Timed: []float64{succeeded},
		Charges: []evidence.Charge{c},
	}
}

// faultIn returns a fault that has ended. Its alert opened 20 s after its start, and closed 30 s after its end.
func faultIn(e *evidence.Entry, kind harm.Kind, from, to int) *fault {
	c := &e.Charges[0]

	h := harm.Harm{Entry: e, Kind: kind, Normal: new(profile.Profile), Requests: e.Requests[0], Harmed: c.Failed[0], AddedSeconds: c.Seconds[0]}
	h.Window.Fault = evidence.Range{Start: second(from), End: second(to)}

	return &fault{
		owner: c.Owner, period: h.Window.Fault, shares: []share{{Harm: h, owner: c.Owner, charges: []*evidence.Charge{c}, grade: harm.Warning}},
		alert: &detect.Alert{Status: detect.Resolved, Opened: second(from + 20), Closed: second(to + 30)},
	}
}

// unlinked returns the faults that follow from no earlier one, and cause none.
func unlinked(faults []*fault, others ...*evidence.Entry) (first []*fault) {
	s := new(evidence.Snapshot)

	for _, f := range faults {
		others = append(others, f.shares[0].Entry)
	}

	for _, e := range others {
		s.Entries = append(s.Entries, *e)
		s.Edges = append(s.Edges, evidence.Edge{Caller: e.Entity, Callee: e.Charges[0].Owner})
	}

	d := &Detection{snapshot: s, graph: incident.NewGraph(s)}
	for _, f := range faults {
		d.Runs = append(d.Runs, Run{Incident: f.describe(nil), fault: f, latest: f})
	}

	for n, f := range faults {
		own := &d.Runs[n]

		isLinked := func(earlier Run) bool { return d.follows(own, &earlier)+d.follows(&earlier, own) != "" }
		if !slices.ContainsFunc(d.Runs[:n], isLinked) {
			first = append(first, f)
		}
	}

	return first
}

func TestThreeOwnersThatFailTogetherHaveOneCauseOnlyIfTheyAreRelated(t *testing.T) {
	failures := func(client, owner string) *fault { return faultIn(call(client, owner, 0, 10), harm.Failed, 100, 200) }

	assert.Len(t, unlinked([]*fault{failures(shop, "db"), failures(shop, "mail")}), 2)
	assert.Len(t, unlinked([]*fault{failures(shop, "db"), failures(shop, "mail"), failures(shop, "tax")}), 1)
	assert.Len(t, unlinked([]*fault{failures(shop, "db"), failures(shop, "mail"), failures(blog, "tax")}), 3)
}

func TestHarmFollowsTheOwnerOnWhichItDepends(t *testing.T) {
	tests := []struct {
		name          string
		owner         string
		kind          harm.Kind
		startSeconds  int
		wantIncidents int
	}{
		{name: "dependency that fails at the same time", owner: "db", kind: harm.Failed, startSeconds: 600, wantIncidents: 1},
		{name: "dependency that has been slow for 2 minutes", owner: "db", kind: harm.Slow, startSeconds: 480, wantIncidents: 1},
		{name: "dependency that has been slow for 5 minutes", owner: "db", kind: harm.Slow, startSeconds: 300, wantIncidents: 2},
		{name: "dependency that has failed at once for 2 minutes", owner: "db", kind: harm.Failed, startSeconds: 480, wantIncidents: 2},
		{name: "other owner that fails at the same time", owner: "mail", kind: harm.Failed, startSeconds: 600, wantIncidents: 2},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			first := faultIn(call("reports", test.owner, 10, 10), test.kind, test.startSeconds, 900)
			slowdown := faultIn(call("web", shop, 10, 0), harm.Slow, 600, 900)

			assert.Len(t, unlinked([]*fault{first, slowdown}, call(shop, "db", 0, 0)), test.wantIncidents)
		})
	}
}

func TestSlowDependencyExplainsOnlyFailuresThatWait(t *testing.T) {
	for failedSeconds, want := range map[float64]int{100: 1, 0: 2} {
		slowdown := faultIn(call(shop, "db", 10, 0), harm.Slow, 100, 200)

		failures := faultIn(call("web", shop, 0, 10), harm.Failed, 100, 200)
		failures.shares[0].charges[0].FailedSeconds[0] = failedSeconds

		assert.Len(t, unlinked([]*fault{slowdown, failures}), want, failedSeconds)
	}
}

func TestHarmThatIsDetectedAfterAResolutionIsAnotherFault(t *testing.T) {
	for opened, want := range map[int]int{220: 1, 300: 2} {
		e := call(shop, "db", 10, 10)

		slowdown := faultIn(e, harm.Slow, 100, 400)
		slowdown.alert.Opened = second(opened)

		assert.Len(t, unlinked([]*fault{faultIn(e, harm.Failed, 100, 200), slowdown}), want, opened)
	}
}

func TestFastFailuresDoNotExplainALaterSlowdownOfAnotherOperation(t *testing.T) {
	failures := faultIn(call(shop, "db", 0, 10), harm.Failed, 10, 200)
	slowdown := faultIn(call(shop, "db", 10, 0), harm.Slow, 100, 200)

	assert.Len(t, unlinked([]*fault{failures, slowdown}), 2)
}

func TestMinorSlowdownOfAnotherClientDoesNotExplainALaterOutage(t *testing.T) {
	for grade, want := range map[harm.Severity]int{harm.Warning: 1, harm.Info: 2} {
		slowdown := faultIn(call("reports,namespace=shop", "db", 10, 0), harm.Slow, 10, 200)
		slowdown.shares[0].grade = grade

		outage := faultIn(call("web,namespace=shop", shop, 0, 10), harm.Failed, 100, 200)
		outage.shares[0].charges[0].FailedSeconds[0] = 100

		assert.Len(t, unlinked([]*fault{slowdown, outage}, call(shop, "db", 0, 0)), want, grade)
	}
}

func TestProxyHidesOnlyTheHarmOfItsOwnTime(t *testing.T) {
	for startSeconds, want := range map[int]bool{150: true, 600: false} {
		forwarded := call("proxy", "proxy", 0, 10)
		forwarded.Operation = "GET"

		s := &evidence.Snapshot{Edges: []evidence.Edge{{Caller: "proxy", Callee: shop}, {Caller: shop, Callee: "db"}}}
		d := &Detection{snapshot: s, graph: incident.NewGraph(s)}

		// An alert can stay open for minutes after its last harm.
		open := func(f *fault) *Finding {
			f.ongoing = true
			run := &Run{Incident: f.describe(nil), fault: f, latest: f}

			return &Finding{Incident: Incident{Incident: run.Incident}, lead: run}
		}

		failures := open(faultIn(forwarded, harm.Failed, startSeconds, 700))
		slowdown := open(faultIn(call(shop, "db", 10, 0), harm.Slow, 100, 200))

		assert.Equal(t, want, d.hides(failures, slowdown), startSeconds)
	}
}

func TestHarmSpreadsLongerInMetricsWithALongInterval(t *testing.T) {
	for step, want := range map[time.Duration]bool{15 * time.Second: false, 5 * time.Minute: true} {
		slowdown := site{owner: "db", period: evidence.Range{Start: second(0), End: second(1800)}, step: step, waits: true}
		tenMinutesLater := site{owner: "api", period: evidence.Range{Start: second(600), End: second(1800)}, step: step}

		assert.Equal(t, want, slowdown.mayHaveSpreadTo(tenMinutesLater), step)
	}
}
