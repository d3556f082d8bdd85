package alert

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
)

// monday is the start of each simulation, in Unix milliseconds.
var monday = time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC).UnixMilli()

// route describes the requests to one route of the service web in one window. Each calls the database db once.
type route struct {
	name string
	// perWindow is the mean number of requests, and seconds their median duration.
	perWindow, seconds float64
	// The shares of the requests that fail in db with the message, and that web rejects.
	failing, rejected float64
	message           string
	// owner, if set, is charged instead of db.
	owner string
	// isJob makes the requests the runs of a job. There are exactly perWindow of them.
	isJob bool
	// isExact makes perWindow the exact number of requests.
	isExact bool
	// isProbe makes the requests health checks.
	isProbe bool
	// version is the version of web. replica, if set, replaces web-1.
	version, replica string
	// writes adds a second call to db.
	writes bool
	// weight is the adjusted count of each sampled request. 0 means 1.
	weight float64
}

func checkout() route {
	return route{name: "POST /checkout", perWindow: 20, seconds: 0.04, message: "connection refused"}
}

// simulation steps a loop through generated windows.
type simulation struct {
	loop   *Loop
	random *rand.Rand
	now    time.Duration
	// alerts has the latest state of each alert, in the order in which they have fired.
	alerts  []*Alert
	updates []*Update
	// logs has the error messages that web logs in each window.
	logs []string
	// hasInfoLog adds an informational record to each window.
	hasInfoLog bool
}

func newSimulation(seed uint64) *simulation {
	return &simulation{loop: &Loop{}, random: rand.New(rand.NewPCG(seed, 1))}
}

// run adds the windows of some time, in which each route behaves as described.
func (s *simulation) run(length time.Duration, routes ...route) {
	for end := s.now + length; s.now < end; {
		s.now += eventtime.Step

		if w := s.window(routes); len(w.Samples) > 0 {
			s.record(s.loop.Step(w))
		}
	}
}

func (s *simulation) record(u *Update) {
	if u == nil {
		return
	}

	s.updates = append(s.updates, u)

	for _, a := range u.Alerts {
		if earlier := s.find(a.ID); earlier != nil {
			*earlier = *a
		} else {
			s.alerts = append(s.alerts, a.clone())
		}
	}
}

func (s *simulation) find(id uint64) *Alert {
	for _, a := range s.alerts {
		if a.ID == id {
			return a
		}
	}

	return nil
}

// named returns the alerts of one kind for a route, without those of its whole service and of its calls.
func (s *simulation) named(name string, kind detect.Kind) (found []*Alert) {
	for _, a := range s.alerts {
		if a.Name == name && a.Kind == kind && a.Class != detect.Call {
			found = append(found, a)
		}
	}

	return found
}

// pages describes the alerts that page.
func (s *simulation) pages() (found []string) {
	for _, a := range s.alerts {
		if a.Pages() {
			found = append(found, fmt.Sprintf("%s %s %q at %v", a.Kind, a.Variant, a.Name, elapsed(a.Fired)))
		}
	}

	return found
}

func elapsed(at int64) time.Duration { return since(monday, at) }

func (s *simulation) window(routes []route) *detect.Window {
	w := &detect.Window{End: monday + s.now.Milliseconds()}
	byKey := map[summary.Key]*summary.Sample{}

	add := func(key summary.Key, seconds, weight float64) {
		sample := byKey[key]
		if sample == nil {
			sample = &summary.Sample{Key: &key, Window: w.End}
			sample.Histogram.Scale = summary.Scale
			byKey[key] = sample
			w.Samples = append(w.Samples, sample)
		}

		sample.Count += weight
		sample.Seconds += weight * seconds
		sample.Histogram.Add(uint64(seconds*1e9), weight)
	}

	for _, r := range routes {
		for range s.count(r) {
			seconds := r.seconds * math.Exp(0.3*s.random.NormFloat64())

			for _, key := range r.rows(s.random.Float64()) {
				add(key, seconds, max(1, r.weight))
			}
		}
	}

	if s.hasInfoLog {
		add(summary.Key{Step: summary.Step{Service: "web", Message: summary.Message{Template: "order placed"}}, Role: summary.Log}, 0, 1)
	}

	for _, message := range s.logs {
		step := summary.Step{Service: "web", Message: summary.Message{Template: message}}
		add(summary.Key{Step: step, Role: summary.Log, Outcome: summary.Failed}, 0, 1)
	}

	return w
}

// count returns the number of requests in one window, which has a Poisson distribution unless the route is a job.
func (s *simulation) count(r route) (n int) {
	if r.isJob || r.isExact {
		return int(r.perWindow)
	}

	for at := s.random.ExpFloat64(); at < r.perWindow; at += s.random.ExpFloat64() {
		n++
	}

	return n
}

// rows returns the keys under which assembly counts one request. chance is uniform from 0 to 1.
func (r route) rows(chance float64) []summary.Key {
	db := summary.Peer{ID: "postgresql@db", Kind: "database", Address: "db:5432"}

	flags := summary.Entry
	if r.isJob {
		flags |= summary.Background
	}

	if r.isProbe {
		flags = summary.Probe
	}

	request := summary.Key{
		Step: summary.Step{Service: "web", Replica: cmp.Or(r.replica, "web-1"), Version: r.version, Name: r.name},
		Role: summary.Request, Measure: summary.Duration, Flags: flags,
	}
	call := summary.Key{
		Step: summary.Step{Service: "web", Name: "SELECT", Peer: db}, Request: r.name, Role: summary.Call, Flags: flags &^ summary.Entry,
	}
	charge := summary.Key{
		Step: summary.Step{Service: "web", Name: r.name, Peer: db}, Charge: summary.Charge{Owner: cmp.Or(r.owner, db.ID), Client: "web"},
		Role: summary.Call, Measure: summary.Charged, Flags: flags,
	}

	switch {
	case chance < r.failing:
		request.Outcome = summary.Failed
		call.Outcome = summary.Failed
		call.Flags |= summary.Origin
		charge.Outcome = summary.Failed
		charge.Message = summary.Message{Template: r.message, Text: r.message}
	case chance < r.failing+r.rejected:
		request.Outcome = summary.Rejected
		charge.Outcome = summary.Rejected
		charge.Role = summary.Request
		charge.Status = "429"
		charge.Peer = summary.Peer{}
		charge.Charge = summary.Charge{Owner: "web"}

		return []summary.Key{request, charge}
	}

	if r.writes {
		write := call
		write.Name = "INSERT"

		return []summary.Key{request, call, write, charge}
	}

	return []summary.Key{request, call, charge}
}

// with returns a changed copy of a route.
func (r route) with(change func(*route)) route {
	change(&r)
	return r
}

func (r route) failingBy(share float64) route { return r.with(func(r *route) { r.failing = share }) }

func (r route) slowerBy(factor float64) route { return r.with(func(r *route) { r.seconds *= factor }) }
