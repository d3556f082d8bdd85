// Package steady finds the harm that no entry span shows: background work that has stopped or always fails, a replica
// that loses its requests, a call that successful requests skip, lost trace context, and a new error log.
//
// It reads summaries, and applies the sequential test of package detect (CUSUM; Page, "Continuous inspection schemes",
// Biometrika 1954) with the same limits on evidence. It is pure. Times are in Unix milliseconds.
package steady

import (
	"cmp"
	"slices"
	"unique"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

// WindowMillis is the length of a window.
const WindowMillis = 10_000

// maxMessages limits the error messages of one window. The most frequent ones are kept.
const maxMessages = 1000

// class is the type of a subject.
type class uint8

const (
	// job is a job or the handler of a message, and backgroundCall the calls that such work makes to one peer.
	job class = iota
	backgroundCall
	// replica is the entry requests of one replica, and handler is all requests and messages that one replica handles.
	replica
	handler

	// These are totals of a service, except that demand counts all requests in a namespace and environment.
	allJobs
	allBackgroundCalls
	allReplicas
	allHandlers
	allSpans
	demand

	// errorLog is the error records of a service with one message.
	errorLog
	// allLogs is all records of the tenant, and routineLogs those of them that are neither errors nor warnings.
	allLogs
	routineLogs
	// detachedCall is the calls to one peer whose request is unknown, or has not ended in their window. A thread that has kept
	// an old context makes these. For example, with the Java agent 2.34.0, a task of Kafka Connect 4.3.2 stays in the trace of
	// the REST request that has restarted it.
	detachedCall

	// answeredCall is the calls that a span of one other service answers.
	answeredCall

	// requestCall is the calls with one name that the requests of one operation make, and allRequestCalls is their total.
	requestCall
	allRequestCalls
	// successes is the requests of one operation that succeed.
	successes
)

// subject is what a count is about.
type subject struct {
	class         class
	service, name string
	// request is the operation of the last three classes.
	request string
}

// pool returns the total that includes s, and to which its work moves if it is only renamed or rebalanced.
func (s subject) pool() subject { return subject{class: allJobs + s.class, service: s.service} }

func (s subject) isReplica() bool { return s.class == replica || s.class == handler }

func (s subject) isTested() bool {
	hasTest := s.class <= handler || slices.Contains([]class{errorLog, detachedCall, answeredCall, requestCall}, s.class)
	return hasTest && s.name != "" && s.name != summary.Overflow
}

func demandOf(service string) subject {
	s := entity.ParseService(service)
	return subject{class: demand, service: s.Namespace, name: s.Environment}
}

type count struct{ spans, errors float32 }

// Window holds the counts of one window, in about 30 bytes for each. It is immutable.
type Window struct {
	// End is a multiple of WindowMillis.
	End    int64
	counts map[unique.Handle[subject]]count
}

// NewWindow returns the window that has some rows.
func NewWindow(end int64, rows []*summary.Row) *Window {
	w := &Window{End: end, counts: map[unique.Handle[subject]]count{}}

	w.addErrorLogs(rows)

	hasEnded := map[[2]string]bool{}

	for _, r := range rows {
		if r.Measure == summary.Duration {
			hasEnded[[2]string{r.Service, r.Name}] = true
		}
	}

	for _, r := range rows {
		if r.Role == summary.Log {
			w.add(subject{class: allLogs}, r)

			if r.Outcome == summary.OK {
				w.add(subject{class: routineLogs}, r)
			}

			continue
		}
		if r.Measure == summary.SelfTime {
			w.add(subject{class: allSpans, service: r.Service}, r)
		}
		if r.Measure == summary.Duration && r.Flags&summary.Background == 0 {
			w.add(demandOf(r.Service), r)
		}

		if isCall(r) && !hasEnded[[2]string{r.Service, r.Request}] {
			w.add(subject{class: detachedCall, service: r.Service, name: r.Peer.ID}, r)
		}

		if isCall(r) && r.Callee.Service != "" {
			w.add(subject{class: answeredCall, service: r.Service, name: r.Callee.Service}, r)
		}
		if r.Flags&summary.Background == 0 {
			w.addToRequest(r)
		}

		if r.Role == summary.Request && r.Measure == summary.SelfTime {
			s := subject{class: handler, service: r.Service, name: r.Replica}
			w.add(s, r)
			w.add(s.pool(), r)
		}

		if s := subjectOf(r); s.service != "" {
			w.add(s, r)
			w.add(s.pool(), r)
		}
	}

	return w
}

func (w *Window) addToRequest(r *summary.Row) {
	switch {
	case r.Measure == summary.Duration && r.Outcome < summary.Rejected:
		w.add(subject{class: successes, service: r.Service, request: r.Name}, r)
	case isCall(r) && r.Request != "":
		w.add(subject{class: requestCall, service: r.Service, request: r.Request, name: r.Name}, r)
		w.add(subject{class: allRequestCalls, service: r.Service, request: r.Request}, r)
	}
}

func (w *Window) addErrorLogs(rows []*summary.Row) {
	var logs []*summary.Row

	for _, r := range rows {
		if r.Role == summary.Log && r.Outcome == summary.Failed {
			logs = append(logs, r)
		}
	}

	slices.SortStableFunc(logs, func(a, b *summary.Row) int { return cmp.Compare(b.Count, a.Count) })

	for _, r := range logs[:min(len(logs), maxMessages)] {
		w.add(subject{class: errorLog, service: r.Service, name: r.Template}, r)
	}
}

func isCall(r *summary.Row) bool {
	return r.Measure == summary.SelfTime && (r.Role == summary.Call || r.Role == summary.Send)
}

// subjectOf returns the zero subject for a row that is not tested.
func subjectOf(r *summary.Row) subject {
	isBackground := r.Flags&summary.Background != 0

	switch {
	case isBackground && r.Measure == summary.Duration:
		return subject{class: job, service: r.Service, name: r.Name}
	case isBackground && isCall(r):
		return subject{class: backgroundCall, service: r.Service, name: r.Peer.ID}
	case r.Flags&summary.Entry != 0: // the spans of a caller would show the requests that a replica loses
		return subject{class: replica, service: r.Service, name: r.Replica}
	}

	return subject{}
}

func (w *Window) add(s subject, r *summary.Row) {
	key := unique.Make(s)

	c := w.counts[key]
	c.spans += float32(r.Count)

	if r.Outcome >= summary.Rejected {
		c.errors += float32(r.Count)
	}

	w.counts[key] = c
}

// series returns the counts of a subject in each window.
func series(windows []*Window, s subject) (spans, errors []float64) {
	key := unique.Make(s)
	spans, errors = make([]float64, len(windows)), make([]float64, len(windows))

	for i, w := range windows {
		c := w.counts[key]
		spans[i] = float64(c.spans)
		errors[i] = float64(c.errors)
	}

	return spans, errors
}

// firstWindows returns the end of the first window of each job and replica, by its pool and its name.
func firstWindows(windows []*Window) map[subject]map[string]int64 {
	starts := map[subject]map[string]int64{}

	for _, w := range slices.Backward(windows) {
		for key := range w.counts {
			s := key.Value()
			if s.class != job && !s.isReplica() {
				continue
			}

			if starts[s.pool()] == nil {
				starts[s.pool()] = map[string]int64{}
			}

			starts[s.pool()][s.name] = w.End
		}
	}

	return starts
}

// subjects returns the sorted subjects that occur in enough windows to be tested.
func subjects(windows []*Window) (all []subject) {
	occurrences := map[unique.Handle[subject]]int{}

	for _, w := range windows {
		for key := range w.counts {
			occurrences[key]++
		}
	}

	for key, n := range occurrences {
		if s := key.Value(); s.isTested() && float64(n)*windowEvidence >= harmEvidence {
			all = append(all, s)
		}
	}

	slices.SortFunc(all, func(a, b subject) int {
		return cmp.Or(cmp.Compare(a.service, b.service), cmp.Compare(a.class, b.class), cmp.Compare(a.request, b.request), cmp.Compare(a.name, b.name))
	})

	return all
}
