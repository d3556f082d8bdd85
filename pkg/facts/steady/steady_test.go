package steady

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/summary"
)

// The harm of each test lasts from the second onset to the second recovery, and the telemetry ends at lastSecond.
const (
	onset      = 600
	recovery   = 720
	lastSecond = 900
)

// counts has the spans and log records of one window of the service app.
type counts struct {
	requestsOnA, requestsOnB float64
	requestsOnNew            float64
	jobs, renamedJobs        float64
	// calls and failedCalls are made by the jobs.
	calls, failedCalls float64
	// detachedCalls belong to detachedRequest, which may be empty.
	detachedCalls, failedDetachedCalls float64
	detachedRequest                    string
	errorLogs, routineLogs             float64
}

func healthy() counts { return counts{requestsOnA: 20, requestsOnB: 20, jobs: 10, calls: 10} }

func (c counts) rows() (rows []*summary.Row) {
	add := func(key summary.Key, count float64) {
		key.Service = "app"

		if count > 0 {
			rows = append(rows, &summary.Row{Key: key, Counts: summary.Counts{Count: count}})
		}
	}

	addRequests := func(step summary.Step, flags summary.Flags, count float64) {
		add(summary.Key{Step: step, Role: summary.Request, Flags: flags}, count)
		add(summary.Key{Step: step, Role: summary.Request, Flags: flags | summary.Entry, Measure: summary.Duration}, count)
	}

	addRequests(summary.Step{Name: "GET /", Replica: "a"}, 0, c.requestsOnA)
	addRequests(summary.Step{Name: "GET /", Replica: "b"}, 0, c.requestsOnB)
	addRequests(summary.Step{Name: "GET /", Replica: "new"}, 0, c.requestsOnNew)
	addRequests(summary.Step{Name: "sync"}, summary.Background, c.jobs)
	addRequests(summary.Step{Name: "sync-v2"}, summary.Background, c.renamedJobs)

	call := summary.Key{Step: summary.Step{Peer: summary.Peer{ID: "crm"}}, Role: summary.Call, Request: c.detachedRequest}
	add(call, c.detachedCalls)

	failed := call
	failed.Outcome = summary.Failed
	add(failed, c.failedDetachedCalls)

	call.Request = "sync"
	call.Flags = summary.Background
	add(call, c.calls)

	call.Outcome = summary.Rejected
	add(call, c.failedCalls)

	add(summary.Key{Step: summary.Step{Message: summary.Message{Template: "relay denied"}}, Role: summary.Log, Outcome: summary.Failed}, c.errorLogs)
	add(summary.Key{Role: summary.Log}, c.routineLogs)

	return rows
}

// find returns the titles and the seconds of the harm, given the counts of the window that ends at each second.
func find(until int64, at func(second int64) counts) (found []string) {
	var windows []*Window
	for end := int64(WindowMillis); end <= until*1000; end += WindowMillis {
		windows = append(windows, NewWindow(end, at(end/1000).rows()))
	}

	for _, h := range Find(windows) {
		found = append(found, fmt.Sprintf("%s: %d-%d, fired at %d, ongoing %t", h.Title(), h.Range.Start/1000, h.Range.End/1000, h.Fired/1000, h.Ongoing))
	}

	return found
}

func TestFind(t *testing.T) {
	const times = ": 600-720, fired at 660, ongoing false"

	for _, tc := range []struct {
		name   string
		change func(*counts)
		want   []string
	}{
		{
			name:   "a job stops",
			change: func(c *counts) { c.jobs, c.calls = 0, 0 },
			want:   []string{"app has stopped running sync" + times, "Background calls from app to crm have stopped" + times},
		},
		{
			name:   "a job is renamed",
			change: func(c *counts) { c.jobs, c.renamedJobs = 0, 10 },
		},
		{
			name:   "the calls of a successful job are rejected",
			change: func(c *counts) { c.calls, c.failedCalls = 0, 10 },
			want:   []string{"Background calls from app to crm fail" + times},
		},
		{
			name:   "half of those calls are rejected",
			change: func(c *counts) { c.calls, c.failedCalls = 5, 5 },
		},
		{
			name:   "a replica loses its requests",
			change: func(c *counts) { c.requestsOnB = 0 },
			want:   []string{"Replica b of app is silent, and no other has taken its requests" + times},
		},
		{
			name:   "a replica is drained",
			change: func(c *counts) { c.requestsOnA, c.requestsOnB = 40, 0 },
			want:   []string{"Replica b of app is silent, and others have taken its requests" + times},
		},
		{
			name:   "the work ends with the requests",
			change: func(c *counts) { *c = counts{requestsOnA: 1, requestsOnB: 1} },
		},
		{
			name:   "all telemetry is lost",
			change: func(c *counts) { *c = counts{} },
		},
		{
			name:   "a new error is logged",
			change: func(c *counts) { c.errorLogs = 1 },
			want:   []string{"app keeps logging a new error" + times},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			require.Equal(t, tc.want, find(lastSecond, func(second int64) counts {
				c := healthy()
				if onset < second && second <= recovery {
					tc.change(&c)
				}

				return c
			}))
		})
	}
}

func TestReplicaBehindACallerIsSilentOnlyIfOthersTakeItsRequests(t *testing.T) {
	titles := func(requestsOnA float64) (found []string) {
		var windows []*Window

		for second := int64(10); second <= lastSecond; second += 10 {
			c := counts{requestsOnA: 20, requestsOnB: 20}
			if second > onset {
				c = counts{requestsOnA: requestsOnA}
			}

			rows := slices.DeleteFunc(c.rows(), func(r *summary.Row) bool { return r.Flags&summary.Entry != 0 })
			windows = append(windows, NewWindow(second*1000, rows))
		}

		for _, h := range Find(windows) {
			found = append(found, h.Title())
		}

		return found
	}

	require.Equal(t, []string{"Replica b of app is silent, and others have taken its requests"}, titles(40))
	require.Empty(t, titles(20))
}

func TestCallsOfATraceThatNeverEndsAreTestedForFailures(t *testing.T) {
	found := find(lastSecond, func(second int64) counts {
		if second > onset {
			return counts{failedDetachedCalls: 10}
		}

		return counts{detachedCalls: 10}
	})

	require.Equal(t, []string{"Background calls from app to crm fail: 600-900, fired at 660, ongoing true"}, found)
}

func TestCallsThatResumeInAnOldTraceEndTheHarm(t *testing.T) {
	const (
		ended   = "Background calls from app to crm have stopped: 600-730, fired at 660, ongoing false"
		ongoing = "Background calls from app to crm have stopped: 600-900, fired at 660, ongoing true"
	)

	tests := []struct {
		name, request string
		until         int64
		want          string
	}{
		{name: "the request is unknown", until: lastSecond, want: ended},
		{name: "the request has ended long ago", request: "POST /restart", until: lastSecond, want: ended},
		{name: "a request ends in the next window", request: "POST /restart", until: recovery + 10, want: ongoing},
		{name: "current requests make the calls", request: "GET /", until: lastSecond, want: ongoing},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			found := find(lastSecond, func(second int64) counts {
				c := healthy()
				if second > onset {
					c.calls = 0
				}
				if recovery < second && second <= test.until {
					c.detachedCalls = 10
					c.detachedRequest = test.request
				}

				return c
			})
			require.Equal(t, []string{test.want}, found)
		})
	}
}

func TestLogThatIsBriefOrKnownIsNoHarm(t *testing.T) {
	for name, isLogged := range map[string]func(second int64) bool{
		"for half a minute":   func(second int64) bool { return onset < second && second <= onset+30 },
		"since the start":     func(int64) bool { return true },
		"once before as well": func(second int64) bool { return second == 300 || second > onset },
	} {
		require.Empty(t, find(lastSecond, func(second int64) counts {
			c := healthy()
			if isLogged(second) {
				c.errorLogs = 5
			}

			return c
		}), name)
	}
}

func TestErrorsAreNotNewWhenTheCollectionOfLogsBegins(t *testing.T) {
	withRoutineLogsAfter := func(start int64) []string {
		return find(lastSecond, func(second int64) counts {
			c := healthy()
			if second > start {
				c.routineLogs = 50
			}
			if second > onset {
				c.errorLogs = 5
			}

			return c
		})
	}

	require.Empty(t, withRoutineLogsAfter(onset))
	require.Len(t, withRoutineLogsAfter(0), 1)
	require.Len(t, withRoutineLogsAfter(lastSecond), 1, "only problems are logged")
}

func TestNewReplicaEndsASilence(t *testing.T) {
	replacedAt := func(start int64) []string {
		return find(lastSecond, func(second int64) counts {
			c := healthy()
			if second > onset {
				c.requestsOnA = 0
			}
			if second > start {
				c.requestsOnNew = 1
			}

			return c
		})
	}

	require.Empty(t, replacedAt(onset-30), "a rolling update during a lull")
	require.Equal(t, []string{"Replica a of app is silent, and no other has taken its requests: 600-720, fired at 660, ongoing false"}, replacedAt(recovery))
}

func TestReplicaThatEndedBetweenTwoSamplesIsNotSilent(t *testing.T) {
	const hours = 3 * 3600_000

	var morning, evening []*Window

	for end := int64(WindowMillis); end <= 2*minHistory*WindowMillis; end += WindowMillis {
		morning = append(morning, NewWindow(end, counts{requestsOnA: 20, requestsOnB: 20}.rows()))
		evening = append(evening, NewWindow(hours+end, counts{requestsOnB: 20}.rows()))
	}

	require.Empty(t, Find(append(morning, evening...)))
}

func TestScheduledJobIsNotSteady(t *testing.T) {
	require.Empty(t, find(3600, func(second int64) counts {
		c := healthy()
		if isRunning := second%300 < 30; !isRunning {
			c.jobs, c.calls = 0, 0
		}

		return c
	}))
}

func TestJobThatMissesItsScheduleHasStopped(t *testing.T) {
	const stop = 900

	for name, test := range map[string]struct {
		periodSeconds int64
		// resume is the second from which the job runs again, under a new name if isRenamed is true.
		resume    int64
		isRenamed bool
		want      []string
	}{
		"every 20 s":      {periodSeconds: 20, resume: 9999, want: []string{"app has stopped running sync: 900-1500, fired at 1080, ongoing true"}},
		"every 30 s":      {periodSeconds: 30, resume: 1200, want: []string{"app has stopped running sync: 900-1190, fired at 1080, ongoing false"}},
		"every minute":    {periodSeconds: 60, resume: 9999, want: []string{"app has stopped running sync: 900-1500, fired at 1080, ongoing true"}},
		"two missed runs": {periodSeconds: 60, resume: 1080},
		"a new name":      {periodSeconds: 30, resume: 960, isRenamed: true},
	} {
		require.Equal(t, test.want, find(1500, func(second int64) counts {
			c := counts{requestsOnA: 20, requestsOnB: 20}

			switch {
			case second%test.periodSeconds != 0, stop < second && second < test.resume:
			case second > stop && test.isRenamed:
				c.renamedJobs = 1
			default:
				c.jobs = 1
			}

			return c
		}), name)
	}
}

func TestRandomArrivalsCauseNoHarmInADay(t *testing.T) {
	for _, perWindow := range []float64{0.3, 1, 3, 30} {
		arrivals := distuv.Poisson{Lambda: perWindow, Src: rand.NewPCG(1, 2)}

		require.Empty(t, find(24*3600, func(int64) counts {
			jobs := arrivals.Rand()
			return counts{requestsOnA: arrivals.Rand(), requestsOnB: arrivals.Rand(), jobs: jobs, calls: jobs}
		}), "%v per window", perWindow)
	}
}

// checkout has the spans of one window, in which app handles 20 requests and may call its database and the service pay.
type checkout struct {
	failed           float64
	inserts, updates float64
	// payments are answered in the trace of app, and detachedPayments in traces of their own.
	payments, detachedPayments float64
}

func (c checkout) rows() (rows []*summary.Row) {
	add := func(key summary.Key, count float64) {
		if count > 0 {
			rows = append(rows, &summary.Row{Key: key, Counts: summary.Counts{Count: count}})
		}
	}

	request := summary.Key{Step: summary.Step{Service: "app", Name: "POST /checkout"}, Role: summary.Request, Flags: summary.Entry, Measure: summary.Duration}
	add(request, 20-c.failed)

	request.Outcome = summary.Failed
	add(request, c.failed)

	call := func(name string) summary.Key {
		return summary.Key{Step: summary.Step{Service: "app", Name: name}, Role: summary.Call, Request: "POST /checkout"}
	}

	add(call("INSERT orders"), c.inserts)
	add(call("UPDATE orders"), c.updates)
	add(call("POST"), 20-c.payments)

	answered := call("POST")
	answered.Callee.Service = "pay"
	add(answered, c.payments)

	add(summary.Key{Step: summary.Step{Service: "pay", Name: "POST /pay"}, Role: summary.Request, Flags: summary.Entry, Measure: summary.Duration}, c.detachedPayments)

	return rows
}

func TestChangesOfSuccessfulRequests(t *testing.T) {
	usual := checkout{inserts: 20, payments: 20}

	for name, test := range map[string]struct {
		during checkout
		want   []string
	}{
		"nothing changes":                   {during: usual},
		"a write is skipped":                {during: checkout{payments: 20}, want: []string{"Requests to app (POST /checkout) succeed without their usual call INSERT orders"}},
		"another statement takes its place": {during: checkout{updates: 20, payments: 20}},
		"the requests fail before it":       {during: checkout{failed: 20, payments: 20}},
		"the callee starts new traces":      {during: checkout{inserts: 20, detachedPayments: 20}, want: []string{"Calls from app to pay start new traces"}},
		"the spans of the callee are lost":  {during: checkout{inserts: 20}},
	} {
		t.Run(name, func(t *testing.T) {
			var windows []*Window

			for second := int64(10); second <= lastSecond; second += 10 {
				c := usual
				if second > onset && second <= recovery {
					c = test.during
				}

				windows = append(windows, NewWindow(1000*second, c.rows()))
			}

			var titles []string

			for _, h := range Find(windows) {
				titles = append(titles, h.Title())
				require.Equal(t, summary.Range{Start: 1000 * onset, End: 1000 * recovery}, h.Range)
			}

			require.Equal(t, test.want, titles)
		})
	}
}
