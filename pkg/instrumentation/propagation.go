package instrumentation

import (
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
)

const (
	// minLostShare is the share of the unanswered calls to a peer that must match a request. It is low
	// because the calls without an address include those to external APIs.
	minLostShare = 0.25
	// chanceFactor is how many times as often as their controls the calls must enclose a request.
	chanceFactor = 4
)

// lostCalls counts the calls of a service whose callee starts a new trace.
//
// A call without a server span is no evidence, because it may go to an external API. A request that starts a
// trace must match it: by the name of its service, or else by lying within the call. The latter also happens
// by chance, so the interval of the same length after each call serves as its control.
func (sample *Sample) lostCalls(c *spanCounts) count {
	lost := count{total: c.calls}

	for _, peer := range slices.Sorted(maps.Keys(c.unanswered)) {
		calls := c.unanswered[peer]

		matched := sample.matchByName(peer, calls)
		if len(matched) == 0 {
			matched = sample.matchByTime(calls)
		}

		if float64(len(matched)) < minLostShare*float64(len(calls)) {
			continue
		}

		for _, call := range matched {
			lost.addAffected(call)
		}
	}
	return lost
}

// matchByName returns the calls for whose path the service that peer names has started a trace.
func (sample *Sample) matchByName(peer string, calls []*Span) (matched []*Span) {
	// Other domains are kept, so that api.example.com does not name the service api.
	if strings.Contains(peer+".", ".svc.") {
		peer, _, _ = strings.Cut(peer, ".")
	}

	hasPath := map[string]bool{}

	for _, request := range sample.rootRequests {
		if entity.ServiceName(request.Service) == peer && sameEnvironment(request, calls[0]) {
			hasPath[withoutIDs(request.Path)] = true
		}
	}

	for _, call := range calls {
		if hasPath[withoutIDs(call.Path)] {
			matched = append(matched, call)
		}
	}
	return matched
}

func sameEnvironment(a, b *Span) bool {
	return entity.ParseService(a.Service).Environment == entity.ParseService(b.Service).Environment
}

// matchByTime returns the calls that enclose a request, unless chance explains them.
func (sample *Sample) matchByTime(calls []*Span) (matched []*Span) {
	controls := 0

	for _, call := range calls {
		if sample.enclosesRequest(call, 0) {
			matched = append(matched, call)
		}

		if sample.enclosesRequest(call, call.End-call.Start) {
			controls++
		}
	}

	if len(matched) < chanceFactor*(controls+1) {
		return nil
	}
	return matched
}

// enclosesRequest reports whether a call, delayed by some nanoseconds, could have caused a root request.
func (sample *Sample) enclosesRequest(call *Span, delay int64) bool {
	for _, request := range sample.rootRequests {
		isWithin := request.Start >= call.Start+delay && request.End <= call.End+delay
		if isWithin && request.Trace != call.Trace && mayAnswer(request, call) {
			return true
		}
	}
	return false
}

func mayAnswer(request, call *Span) bool {
	// The requests of one page arrive together. Only unnamed services are expected to call their own name.
	if request.Service == call.Service && !strings.HasPrefix(call.Service, entity.UnknownService) {
		return false
	}

	// A proxy may remove a prefix.
	if request.Path != "" && call.Path != "" {
		return strings.HasSuffix(call.Path, request.Path)
	}
	return float64(request.End-request.Start) >= most*float64(call.End-call.Start)
}

// lostMessages counts the messages whose consumer starts an unlinked trace although the producer is traced.
func (sample *Sample) lostMessages(c *spanCounts) (lost count) {
	for _, s := range c.requests {
		if s.Kind == Job && s.Peer != "" && sample.hasProducer[s.Peer] {
			lost.add(s, s.IsRoot && !s.HasLinks)
		}
	}
	return lost
}
