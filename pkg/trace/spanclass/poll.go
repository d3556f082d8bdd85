package spanclass

import (
	"cmp"
	"time"

	"github.com/triflow/triflow/pkg/trace/tree"
)

const (
	// MinPollTimeout is the shortest timeout of a long poll that is recognized, in nanoseconds. Shorter
	// constant delays are more often faults.
	MinPollTimeout = uint64(5 * time.Second)
	// minPollWait is the duration from which a long poll is taken to have waited for data.
	minPollWait = uint64(100 * time.Millisecond)
	// pollTimeoutLifetime is the time for which a timeout applies after the last call that reached it.
	pollTimeoutLifetime = uint64(time.Hour)

	// Two durations are equal if they differ by at most one part in timerPrecision: 25 ms of 5 s.
	timerPrecision = 200
	// A candidate is confirmed by a lead of minVotes calls. maxVotes bounds the calls needed to replace it.
	minVotes, maxVotes = 3, 16
	// A ceiling needs a larger lead, because most calls do not vote against it.
	minCeilingVotes = 4
	// Calls that are shorter than a ceiling by at most one part in ceilingMargin vote against it.
	ceilingMargin = 20
	// A ceiling is forgotten if no call reaches it for ceilingLifetime times its duration.
	ceilingLifetime = 20

	// A call is reissued at once if the pause is at most one part in reissuePrecision of the mean interval
	// between calls. That is also the probability of a coincidence. minReissues is the required lead.
	reissuePrecision, minReissues = 100, 2

	// minServedTimeout is the shortest timeout that a server span shows by itself. Common long polls
	// wait for 20 s (SQS) to 90 s (SignalR), and most timeouts of dependencies are shorter.
	minServedTimeout = uint64(19 * time.Second)
	// Waiting is usual for an operation after minEarlyReturns calls over at least minWaitingTime.
	// Both values are guesses.
	minEarlyReturns = 20
	minWaitingTime  = uint64(5 * time.Minute)
)

// PollTimeout learns the timeout of a long poll from the successful calls of one operation. An idle
// long poll always ends after the same duration, whereas the durations of slow calls vary. The
// duration of most calls is found by a majority vote (Boyer and Moore 1991). If data usually arrives
// sooner, the timeout is the ceiling: a duration that calls reach repeatedly and never exceed.
//
// Times are in Unix nanoseconds. The zero value knows no timeout. Observe requires exclusive access.
type PollTimeout struct {
	// Timeout is 0 if it is unknown. Confirmed is the end of the latest call that reached it.
	Timeout, Confirmed uint64
	// Candidate is the duration that leads by Votes calls, since the call that ended at Since.
	Candidate, Since uint64
	Votes            int
	Ceiling          ceiling `json:",omitzero"`
	// Reissues is the lead of the timeouts that the next call followed at once over the others.
	Reissues int `json:",omitzero"`
	// Pending is the end of a call whose successor is unknown. Concurrent counts the calls since then.
	Pending, Concurrent uint64       `json:",omitzero"`
	Early               earlyReturns `json:",omitzero"`
	// WaitedBefore is true if calls had waited for varying times before they first reached Timeout.
	// A fast operation that begins to time out has no such history.
	WaitedBefore bool `json:",omitzero"`
}

// earlyReturns is the latest run of calls that waited, but returned well before the ceiling. Since and
// Last are the ends of its first and last call.
type earlyReturns struct {
	Since, Last uint64
	Count       int
}

func (e *earlyReturns) observe(duration, end, longest uint64) {
	if end > e.Last+duration+minWaitingTime {
		*e = earlyReturns{Since: end, Last: end}
	}

	if duration < longest-longest/4 {
		e.Last = max(e.Last, end)
		e.Count++
	}
}

func (e *earlyReturns) areUsual() bool {
	return e.Count >= minEarlyReturns && e.Last >= e.Since+minWaitingTime
}

// ceiling is the longest recent duration. Votes is the lead of the calls that reached it over those that
// were slightly shorter. Since and Last are the ends of the first and last call that reached it.
type ceiling struct {
	Duration, Since, Last uint64
	Votes                 int
}

// observe adds a call, and reports whether it confirms the ceiling as a timeout.
func (c *ceiling) observe(duration, end uint64) bool {
	isExpired := end > c.Last+ceilingLifetime*c.Duration

	switch {
	case equalDurations(duration, c.Duration):
		c.Votes = min(c.Votes+1, maxVotes)
		c.Last = max(c.Last, end)
		return c.Votes >= minCeilingVotes && end >= c.Since+MinPollTimeout
	case duration > c.Duration, isExpired:
		*c = ceiling{Duration: duration, Since: end, Last: end, Votes: 1}
	case duration >= c.Duration-c.Duration/ceilingMargin:
		c.Votes = max(c.Votes-1, -maxVotes)
	}
	return false
}

// Observe adds a successful call that took at least MinPollTimeout.
func (p *PollTimeout) Observe(duration, end uint64) {
	wasCovered := p.Covers(duration, end)

	switch {
	case equalDurations(duration, p.Candidate):
		p.Votes = min(p.Votes+1, maxVotes)
		p.Since = min(p.Since, end)
	case p.Votes > 1:
		p.Votes--
	default:
		p.Candidate = duration
		p.Since = end
		p.Votes = 1
	}

	// Among many concurrent calls, a few have equal durations by chance, but not for long.
	isStable := p.Votes >= minVotes && end >= p.Since+MinPollTimeout
	if isStable && equalDurations(duration, p.Candidate) {
		p.Timeout = p.Candidate
		p.Confirmed = max(p.Confirmed, end)
	}

	if p.Ceiling.observe(duration, end) {
		p.Timeout = p.Ceiling.Duration
		p.Confirmed = max(p.Confirmed, end)
	}

	p.Early.observe(duration, end, p.Ceiling.Duration)

	if !wasCovered && p.Covers(duration, end) {
		p.WaitedBefore = p.Early.areUsual() && p.Covers(p.Ceiling.Duration, end)
	}

	p.observeReissue(duration, end)
}

// observeReissue measures the pause between a call that may have timed out and the next one to start.
func (p *PollTimeout) observeReissue(duration, end uint64) {
	if p.Pending != 0 {
		p.Concurrent++

		start := end - min(duration, end)
		if start < p.Pending {
			return
		}

		if start-p.Pending <= duration/p.Concurrent/reissuePrecision {
			p.Reissues = min(p.Reissues+1, maxVotes)
		} else {
			p.Reissues = max(p.Reissues-1, 0)
		}
	}

	p.Pending = 0
	p.Concurrent = 0
	if equalDurations(duration, cmp.Or(p.Timeout, p.Ceiling.Duration)) {
		p.Pending = end
	}
}

// IsReissued reports whether a call that times out is usually repeated at once.
func (p *PollTimeout) IsReissued() bool { return p.Reissues >= minReissues }

// MayBeLongPoll reports whether a span with the given purpose and peer can be an unknown long
// poll. The commands with which a database blocks are all known.
func MayBeLongPoll(purpose Purpose, peer PeerKind) bool {
	return (purpose == Work || purpose == EmptyRead) && peer != Database
}

// Covers reports whether a call took no longer than the timeout. A long poll returns earlier if data
// arrives.
func (p *PollTimeout) Covers(duration, end uint64) bool {
	isCurrent := p.Timeout != 0 && end <= p.Confirmed+pollTimeoutLifetime
	return isCurrent && duration <= p.Timeout+p.Timeout/20
}

func equalDurations(a, b uint64) bool { return max(a, b)-min(a, b) <= b/timerPrecision }

// findLongPoll gives span i the purpose Wait if it is a successful long poll for which no request
// waits. The children of i must have been visited.
func findLongPoll(t *tree.Tree, nodes []Node, i int32, history History) {
	n := &nodes[i]
	isWork := n.Purpose == Work || n.Purpose == EmptyRead
	if t.Spans[i].Kind != tree.Client || !isWork || t.Duration(i) < minPollWait {
		return
	}

	if t.Spans[n.request].Kind.Receives() || t.Parent[n.request] != tree.None {
		if 2*t.Duration(i) > t.Duration(n.request) {
			nodes[n.request].waitsForCall = true
		}
		return
	}

	// A server that waits for a dependency is slow, even if that delay is constant.
	server := t.Callee(i)
	if server != tree.None && (nodes[server].waitsForCall || nodes[server].Outcome != OK) {
		return
	}
	if n.Outcome != OK || !behavesAsLongPoll(t, nodes, i, history) {
		return
	}

	n.Purpose = Wait
	if server != tree.None {
		nodes[server].Marks |= LongRunning
	}
}

// findServedPoll gives span i the purpose Stream if it serves a successful long poll, or only forwards
// one. It needs no span of the caller, which may be a browser. The children of i must have been visited.
func findServedPoll(t *tree.Tree, nodes []Node, i int32, history History) {
	n := &nodes[i]
	if n.Outcome != OK || t.Duration(i) < minPollWait {
		return
	}

	if !n.forwardsPoll && !servesLongPoll(t, nodes, i, history) {
		return
	}

	if n.Purpose == Work {
		n.Purpose = Stream
	}

	if parent := t.Parent[i]; parent != tree.None && t.Duration(parent) <= t.Duration(i)+minPollWait {
		nodes[parent].forwardsPoll = true
	}
}

// servesLongPoll reports whether span i is a request that waited for data, and not for a dependency.
func servesLongPoll(t *tree.Tree, nodes []Node, i int32, history History) bool {
	n := &nodes[i]
	if t.Spans[i].Kind != tree.Server || n.Purpose != Work {
		return false
	}

	waitsForBackend := n.backend >= 0 && 2*t.Duration(n.backend) > t.Duration(i)
	if n.waitsForCall || waitsForBackend {
		return false
	}

	p := history.PollTimeout(i)

	return p.WaitedBefore && p.Timeout >= minServedTimeout && p.Covers(t.Duration(i), t.Spans[i].End)
}

// behavesAsLongPoll reports whether the successful call i waited for data.
func behavesAsLongPoll(t *tree.Tree, nodes []Node, i int32, history History) bool {
	n := &nodes[i]
	if !MayBeLongPoll(n.Purpose, n.PeerKind) {
		return false
	}
	if n.Purpose == EmptyRead {
		return true
	}

	p := history.PollTimeout(i)
	if !p.Covers(t.Duration(i), t.Spans[i].End) {
		return false
	}

	receivedData := t.Duration(i) < p.Timeout-p.Timeout/20
	if n.request == i || receivedData {
		return true
	}

	// A job can also have a constant delay. Unlike a polling loop, it uses the result or pauses.
	last := nodes[n.request].lastCall
	isFollowedByWork := last != tree.None && nodes[last].Name != n.Name && follows(t, last, i)
	return p.IsReissued() && !isFollowedByWork
}

// recordCall updates the last call of the request of span i.
func recordCall(t *tree.Tree, nodes []Node, i int32) {
	if !t.Spans[i].Kind.Sends() || nodes[i].Marks&Excluded != 0 {
		return
	}

	request := &nodes[nodes[i].request]
	if request.lastCall == tree.None || t.Spans[i].Start > t.Spans[request.lastCall].Start {
		request.lastCall = i
	}
}
