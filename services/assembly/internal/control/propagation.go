package control

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Call is a client span without a matching server span.
type Call struct {
	Trace      id.Trace
	Span       id.Span
	Client     string
	Start, End uint64 // Unix ns
	// URL is the target URL or path, if recorded.
	URL string
}

// Request is a root server span without links.
type Request struct {
	Trace              id.Trace
	Span               id.Span
	Service, Operation string
	Start, End         uint64 // Unix ns
	// Address and Path are the server address and request path, if recorded.
	Address, Path string
}

// PropagationDetector finds pairs of services that lose trace context: a call has no server span,
// and the callee starts a new trace within the call's interval.
//
// Such matches also occur by chance, but for independent traffic the probability of a one-to-one
// match is at most 1/e at any load. Each call therefore adds its log-likelihood ratio to a CUSUM
// statistic (Page, Biometrika 41, 1954), whose threshold allows about one false alarm per 10⁸
// calls. Traffic that is too dense to match is never reported.
//
// Calls are evaluated in windows, which bounds memory and lets the traces of both sides close
// first.
type PropagationDetector struct {
	closeDelay time.Duration
	callees    map[string]*callee
	score      map[pair]float64
	from       uint64 // from and to enclose all windows, in Unix ns
	to         uint64
}

const (
	windowLength = time.Minute
	// Limits on tracked callees, calls or requests per window, and CUSUM statistics. A window that
	// overflows is shortened.
	maxCallees, maxWindowSpans, maxPairs = 256, 1024, 4096

	// Probability that a call matches a request if context is lost, and by chance.
	matchIfLost, matchByChance = 0.9, 1 / math.E
	// alarm is the CUSUM threshold, reached after 21 consecutive matches.
	alarm = 18.5
)

type pair struct{ client, callee string }

// callee holds one window of calls to, and root requests of, a service or address.
type callee struct {
	from, to uint64 // Unix ns
	calls    []Call
	requests []Request
}

// NewPropagationDetector returns a detector for traces that close at most closeDelay after their
// last span ends.
func NewPropagationDetector(closeDelay time.Duration) *PropagationDetector {
	return &PropagationDetector{closeDelay: closeDelay, callees: make(map[string]*callee), score: make(map[pair]float64)}
}

// WantsCall reports whether AddCall would record a call in this interval, so that callers can skip
// building it. It opens a window for a new callee.
func (d *PropagationDetector) WantsCall(to string, start, end uint64, now time.Time) bool {
	window := d.callees[to]
	if window == nil {
		if len(d.callees) >= maxCallees {
			return false
		}

		window = &callee{}
		window.begin(now)
		d.callees[to] = window
		d.updateRange()
	}
	return window.within(start, end)
}

// AddCall records an unmatched call to a service or address.
func (d *PropagationDetector) AddCall(to string, c Call, now time.Time) {
	if d.WantsCall(to, c.Start, c.End, now) {
		window := d.callees[to]
		window.calls = append(window.calls, c)
		d.shrink(window)
	}
}

// WantsRequest reports whether a request in this interval may fall into an open window.
func (d *PropagationDetector) WantsRequest(start, end uint64) bool {
	return d.from <= start && end < d.to
}

// updateRange recomputes from and to.
func (d *PropagationDetector) updateRange() {
	d.from, d.to = math.MaxUint64, 0
	for _, c := range d.callees {
		d.from, d.to = min(d.from, c.from), max(d.to, c.to)
	}
}

func (d *PropagationDetector) shrink(c *callee) {
	if c.shrink() {
		d.updateRange()
	}
}

// AddRequest records a request that started a new trace.
func (d *PropagationDetector) AddRequest(r Request) {
	for _, name := range slices.Compact([]string{r.Service, entity.ServiceName(r.Service), r.Address}) {
		if window := d.callees[name]; window != nil && window.within(r.Start, r.End) {
			window.requests = append(window.requests, r)
			d.shrink(window)
		}
	}
}

func (c *callee) begin(now time.Time) {
	c.from, c.to = uint64(now.UnixNano()), uint64(now.Add(windowLength).UnixNano())
	c.calls, c.requests = c.calls[:0], c.requests[:0]
}

func (c *callee) within(start, end uint64) bool { return c.from <= start && start <= end && end < c.to }

// shrink halves the window until it is within its limit, and reports whether it changed.
func (c *callee) shrink() (cut bool) {
	for ; len(c.calls) > maxWindowSpans || len(c.requests) > maxWindowSpans; cut = true {
		c.to = c.from + (c.to-c.from)/2
		c.calls = slices.DeleteFunc(c.calls, func(x Call) bool { return !c.within(x.Start, x.End) })
		c.requests = slices.DeleteFunc(c.requests, func(x Request) bool { return !c.within(x.Start, x.End) })
	}
	return cut
}

// Detect returns the faults in all finished windows and opens new ones.
func (d *PropagationDetector) Detect(now time.Time) []Fault {
	var faults []Fault
	defer d.updateRange()

	for name, c := range d.callees {
		if now.Before(time.Unix(0, int64(c.to)).Add(d.closeDelay)) {
			continue
		}
		if len(c.calls) == 0 {
			delete(d.callees, name)
			continue
		}

		faults = d.evaluate(name, c, faults)
		c.begin(now)
	}
	return faults
}

// evaluate matches a window's calls to its requests in time order.
func (d *PropagationDetector) evaluate(name string, c *callee, faults []Fault) []Fault {
	slices.SortFunc(c.calls, func(x, y Call) int { return cmp.Compare(x.Start, y.Start) })
	slices.SortFunc(c.requests, func(x, y Request) int { return cmp.Compare(x.Start, y.Start) })
	inside := make([]int, len(c.requests)) // number of calls that contain each request
	only := make([]int, len(c.calls))      // each call's unique request, or -1
	for i := range c.calls {
		only[i] = c.match(&c.calls[i], inside)
	}

	for i := range c.calls {
		call, r := &c.calls[i], only[i]
		key := pair{call.Client, name}
		if r < 0 || inside[r] != 1 || c.requests[r].Service == call.Client {
			d.add(key, math.Log((1-matchIfLost)/(1-matchByChance)))
			continue
		}
		if d.add(key, math.Log(matchIfLost/matchByChance)) {
			faults = append(faults, contextDroppedFault(call, &c.requests[r]))
		}
	}
	return faults
}

// match returns the index of the only request within call, or -1. It increments inside for every
// request within call.
func (c *callee) match(call *Call, inside []int) int {
	from, _ := slices.BinarySearchFunc(c.requests, call.Start, func(r Request, start uint64) int { return cmp.Compare(r.Start, start) })

	found := -1
	for i := from; i < len(c.requests) && c.requests[i].Start <= call.End; i++ {
		r := &c.requests[i]
		if tree.EarliestReply(r.Start, r.End) > call.End {
			continue
		}
		if call.URL != "" && !strings.Contains(call.URL, r.Path) {
			continue
		}

		inside[i]++
		if found == -1 {
			found = i
		} else {
			found = -2
		}
	}
	return max(found, -1)
}

// add updates a pair's statistic and reports whether it reached the threshold. The statistic is
// capped there so that it falls promptly on recovery.
func (d *PropagationDetector) add(p pair, evidence float64) bool {
	sum := d.score[p] + evidence
	if sum <= 0 {
		delete(d.score, p)
		return false
	}
	if _, ok := d.score[p]; !ok && len(d.score) >= maxPairs {
		return false
	}

	d.score[p] = min(sum, alarm)
	return sum >= alarm
}

func contextDroppedFault(c *Call, r *Request) Fault {
	return Fault{
		Cause: ContextDropped, Location: Location{Client: c.Client, Service: r.Service, Operation: r.Operation}, Trace: r.Trace, Spans: []id.Span{r.Span, c.Span},
		Detail: fmt.Sprintf("%s %s started a new trace instead of continuing the call from %s in trace %s; nearly all calls between them lose context", r.Service, r.Operation, c.Client, c.Trace),
	}
}
