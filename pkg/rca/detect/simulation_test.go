package detect_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

const (
	minute, hour, day = time.Minute, time.Hour, 24 * time.Hour
	// monday is 2026-01-05T00:00:00Z.
	monday = evidence.Time(1_767_571_200_000)
)

// route is an operation of the service web, whose requests usually take 200 ms.
type route struct {
	name      string
	perSecond float64
	// client, if set, replaces web. Its requests spend their time in the database db.
	client string
	// failing is the usual share of failures.
	failing float64
	faults  []fault
	// spread is the standard deviation of the logarithm of the durations. It defaults to 0.3.
	spread float64
	// isUnknown is true if the route has requests only during its faults, and rejects them.
	isUnknown bool
}

// fault changes the requests that end in (from, to].
type fault struct {
	from, to time.Duration
	failing  float64
	// slower and traffic are factors. With isRamp, slower is reached at the end.
	slower, traffic float64
	isRamp          bool
	// cacheDelay is added to a call to a cache, which each request of a route with a spread makes.
	cacheDelay time.Duration
	// isAbandoned is true if the clients leave before the response.
	isAbandoned bool
	// endsBeforeCalls is true if the requests of a client end before their calls, and are charged to that client.
	endsBeforeCalls bool
	// address, if set, is where the calls of a client go instead of db.
	address string
}

// ledger generates the windows of some routes.
type ledger struct {
	seed   uint64
	routes []route
	// deploys has the times at which web gets a new version.
	deploys []time.Duration
	// step is the time between windows, if it is not baseline.Resolution.
	step time.Duration
}

// window returns the window that ends at a time. It depends on no other window.
func (l ledger) window(end time.Duration) detect.Window {
	w := detect.Window{End: monday.Add(end), Age: hour}
	step := cmp.Or(l.step, baseline.Resolution)

	for i, r := range l.routes {
		source := rand.NewPCG(l.seed+uint64(i)<<32, uint64(end)*0x9e3779b97f4a7c15)
		if e := r.entry(source, end, step); harm.Exposed(e, harm.Rejected, 0) > 0 {
			w.Entries = append(w.Entries, detect.Entry{Entry: e, Owners: harm.ByOwner(e)})
		}
	}

	if slices.Contains(l.deploys, end) {
		w.Changes = []evidence.Change{{Time: w.End, Kind: evidence.Deploy, Entity: "web"}}
	}
	return w
}

func (r route) entry(source rand.Source, end, step time.Duration) *evidence.Entry {
	var active fault
	for _, f := range r.faults {
		if f.from < end && end <= f.to {
			active = f
		}
	}

	slower := cmp.Or(active.slower, 1)
	if active.isRamp {
		slower = 1 + (slower-1)*float64(end-active.from)/float64(active.to-active.from)
	}

	c := evidence.Charge{Owner: "web", OwnerKind: evidence.Service, Part: evidence.PartSelf}
	if active.endsBeforeCalls {
		c.Owner = r.client
	} else if r.client != "" {
		c = evidence.Charge{Owner: cmp.Or(active.address, "db"), OwnerKind: evidence.Database, Part: evidence.PartDependency, Client: r.client}
	}

	for _, column := range c.Columns() {
		*column = []float64{0}
	}

	cache := evidence.Charge{Owner: "cache", OwnerKind: evidence.Database, Part: evidence.PartDependency, Client: "web"}
	for _, column := range cache.Columns() {
		*column = []float64{0}
	}

	random := rand.New(source)
	requests := distuv.Poisson{Lambda: r.perSecond * cmp.Or(active.traffic, 1) * step.Seconds(), Src: source}.Rand()

	if r.isUnknown {
		if active.to != 0 {
			c.Rejected[0] = requests
		}

		requests = 0
	}

	var durations []evidence.Bucket
	for range int(requests) {
		seconds := 0.2 * slower * math.Exp(cmp.Or(r.spread, 0.3)*random.NormFloat64())
		if random.Float64() < r.failing+active.failing {
			c.Failed[0]++
			c.FailedCalls[0]++
			c.FailedSeconds[0] += seconds
			continue
		}

		c.Calls[0]++
		c.Seconds[0] += seconds

		if r.spread > 0 {
			wait := (4*time.Millisecond + active.cacheDelay).Seconds()
			seconds += wait
			cache.Calls[0]++
			cache.Seconds[0] += wait
		}

		durations = append(durations, evidence.Bucket{Index: int32(math.Ceil(profile.Position(seconds))), Count: 1, Abandoned: active.isAbandoned})
	}

	charges := []evidence.Charge{c}
	if r.spread > 0 {
		charges = []evidence.Charge{cache, c}
	}

	return &evidence.Entry{
		Entity: cmp.Or(r.client, "web"), Operation: r.name, Kind: otlp.KindServer, Times: []evidence.Time{monday.Add(end)},
		Requests: []float64{requests}, Timed: c.Calls, Durations: [][]evidence.Bucket{durations}, Charges: charges,
	}
}

// fold steps through the windows with requests in (from, to].
func (l ledger) fold(s *detect.State, from, to time.Duration) (events []detect.Event) {
	step := cmp.Or(l.step, baseline.Resolution)

	for end := from + step; end <= to; end += step {
		if w := l.window(end); len(w.Entries) > 0 {
			events = append(events, s.Step(w)...)
		}
	}
	return events
}

// snapshot returns the windows up to a time as one snapshot.
func (l ledger) snapshot(to time.Duration) *evidence.Snapshot {
	s := &evidence.Snapshot{Range: evidence.Range{Start: monday, End: monday.Add(to)}}

	for end := baseline.Resolution; end <= to; end += baseline.Resolution {
		for _, e := range l.window(end).Entries {
			i := slices.IndexFunc(s.Entries, func(known evidence.Entry) bool { return known.Operation == e.Operation })
			if i < 0 {
				s.Entries = append(s.Entries, *e.Entry)
				continue
			}

			all := &s.Entries[i]
			all.Times = append(all.Times, e.Times...)
			all.Requests = append(all.Requests, e.Requests...)
			all.Timed = append(all.Timed, e.Timed...)
			all.Durations = append(all.Durations, e.Durations...)

			for k, column := range all.Charges[0].Columns() {
				*column = append(*column, *e.Charges[0].Columns()[k]...)
			}
		}
	}
	return s
}

// period is a time in which an alert is open. Its times count from monday, and are 0 if they did not occur.
type period struct {
	// Alert is that of the last event.
	detect.Alert
	opened, paged, resolved time.Duration
}

func (p *period) String() string {
	return fmt.Sprintf("{%s %s %v opened %v paged %v resolved %v}", p.Severity, p.Kind, p.Members, p.opened, p.paged, p.resolved)
}

// periods returns those of the windows up to a time, in the order in which they opened.
func (l ledger) periods(to time.Duration) []*period {
	return periodsOf(l.fold(detect.NewState(), 0, to))
}

func periodsOf(events []detect.Event) (periods []*period) {
	open := map[int64]*period{}

	for _, e := range events {
		at, p := e.Time.Sub(monday), open[e.Alert.ID]
		if p == nil {
			p = &period{opened: at}
			open[e.Alert.ID] = p
			periods = append(periods, p)
		}

		p.Alert = e.Alert

		switch {
		case p.Status == detect.Resolved:
			p.resolved = at
			delete(open, p.ID)
		case p.Severity > harm.Info && p.paged == 0:
			p.paged = at
		}
	}
	return periods
}

func operation(name string) profile.Operation {
	return profile.Operation{Service: "web", Name: name, Kind: otlp.KindServer}
}
