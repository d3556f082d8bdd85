package red

import (
	"maps"
	"slices"
	"time"
)

const kinds, statuses = 6, 3

// series holds the cumulative histograms of one span name, by kind and status.
type series [kinds * statuses]*Histogram

// slotOf returns an index into series, treating unknown enum values as unspecified.
func slotOf(kind, status uint8) int {
	if kind >= kinds {
		kind = 0
	}
	if status >= statuses {
		status = 0
	}
	return int(kind)*statuses + int(status)
}

// addTotal records a span in its cumulative histogram. Beyond Limits.Series it uses a shared
// histogram that is reported without a name under the service Other.
func (a *Aggregator) addTotal(in *series, r Request) {
	at := slotOf(r.Kind, r.Status)
	h := in[at]
	if h == nil {
		if a.seriesCount < a.limits.Series {
			a.seriesCount++
			h = &Histogram{StartTime: a.lastCollected}
		} else {
			if a.overflowSeries[at] == nil {
				a.overflowSeries[at] = &Histogram{StartTime: a.lastCollected}
			}
			h = a.overflowSeries[at]
		}
		in[at] = h
	}
	if h == a.overflowSeries[at] {
		a.overflow++
	}
	h.Add(r.Duration)
}

// release stops counting an expired operation's histograms towards Limits.Series.
func (a *Aggregator) release(in *series) {
	for i, h := range in {
		if h != nil && h != a.overflowSeries[i] {
			a.seriesCount--
		}
	}
}

// Connection is the connection type of a service graph edge.
type Connection uint8

// Connection types.
const (
	Direct Connection = iota
	ToDatabase
	Messaging
	ToVirtualNode
)

// ConnectionOf returns the connection type of a call.
func ConnectionOf(server Kind, asynchronous bool) Connection {
	switch {
	case server == Database:
		return ToDatabase
	case server == Queue || asynchronous:
		return Messaging
	case server == External:
		return ToVirtualNode
	}
	return Direct
}

// Traffic holds the cumulative totals of one edge and connection type.
type Traffic struct {
	// Failed counts failed calls, which the histograms include.
	Failed uint64
	// Client and Server hold the durations measured on each side.
	Client, Server Histogram
}

// SpanTotals holds the cumulative totals of one span name, kind and status.
type SpanTotals struct {
	Name string
	// Kind and Status are OTLP enum values.
	Kind, Status uint8
	// LongRunning is described in OperationStats.
	LongRunning bool
	Histogram
}

// EdgeTotals identifies an edge and holds its cumulative totals.
type EdgeTotals struct {
	Edge
	Connection Connection
	Traffic    Traffic
}

// MarkCollected sets the start time of series created from now on. Call it at startup and after
// each collection.
func (a *Aggregator) MarkCollected(at time.Time) { a.lastCollected = uint64(at.UnixNano()) }

// Names returns the instrumented services and Other.
func (a *Aggregator) Names() []string {
	names := []string{Other}
	for name, n := range a.services {
		if n.kind == Service && name != Other {
			names = append(names, name)
		}
	}
	return names
}

// Totals returns a service's cumulative span totals and clears their exemplars.
func (a *Aggregator) Totals(service string) (all []SpanTotals) {
	read := func(name string, from *series, longRunning bool) {
		for i, h := range from {
			if h != nil && (h != a.overflowSeries[i] || from == &a.overflowSeries) {
				all = append(all, SpanTotals{Name: name, Kind: uint8(i / statuses), Status: uint8(i % statuses), LongRunning: longRunning, Histogram: h.collect()})
			}
		}
	}
	if service == Other {
		read("", &a.overflowSeries, false)
	}
	if n := a.services[service]; n != nil {
		for _, name := range slices.Sorted(maps.Keys(n.operations)) {
			read(name, &n.operations[name].series, n.operations[name].isLongRunning())
		}
		for _, name := range slices.Sorted(maps.Keys(n.otherSpans)) {
			read(name, &n.otherSpans[name].series, false)
		}
	}
	return all
}

// EdgeTotals returns the cumulative totals of all edges and clears their exemplars.
func (a *Aggregator) EdgeTotals() (all []EdgeTotals) {
	for e, l := range a.edges {
		for connection, t := range l.totals {
			if t != nil {
				all = append(all, EdgeTotals{e, Connection(connection), Traffic{t.Failed, t.Client.collect(), t.Server.collect()}})
			}
		}
	}
	return all
}

// OfferCallExemplar offers both sides of a call in a kept trace as exemplars for its edge.
func (a *Aggregator) OfferCallExemplar(e Edge, c Connection, client, server Exemplar) {
	if l := a.edges[e]; l != nil && l.totals[c] != nil {
		l.totals[c].Client.offerExemplar(client)
		l.totals[c].Server.offerExemplar(server)
	}
}

// OfferExemplar offers a span of a kept trace as an exemplar for its histogram.
func (a *Aggregator) OfferExemplar(service string, name []byte, kind, status uint8, e Exemplar) {
	n := a.services[service]
	if n == nil {
		return
	}
	for _, names := range []map[string]*operation{n.operations, n.otherSpans} {
		o := names[string(name)]
		if o == nil {
			o = names[Other]
		}
		if o != nil && o.series[slotOf(kind, status)] != nil {
			o.series[slotOf(kind, status)].offerExemplar(e)
			return
		}
	}
}
