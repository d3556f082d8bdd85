package spanmetrics

import (
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// maxAddresses bounds the address-to-service map. Further addresses are not learned.
const maxAddresses = 10_000

// callCounter derives service graph edges and self time from closed traces.
//
// A call is a client or producer span whose child is a server or consumer span of another service.
// If the client span is missing, the server span is used instead. A call without a server span goes
// to the dependency named by its attributes, unless exactly one service has been seen at that
// address, in which case its span is assumed to be late.
type callCounter struct {
	stats *red.Aggregator
	// services maps an address key to the service seen there, or to "" if there were several.
	services map[string]string
	key      []byte // buffer for addressKey
	// matched marks the spans whose call has been counted.
	matched []bool
	// unmatched holds the last trace's calls without a server span, except to databases and
	// brokers.
	unmatched []UnmatchedCall
}

// UnmatchedCall is a client span without a server span. Server is a service name or an address.
type UnmatchedCall struct {
	Span   int32
	Server string
}

func (c *callCounter) count(tv *model.TraceView, now time.Time) {
	tv.Workload.Measure(tv.Tree)
	for _, r := range tv.Workload.Requests {
		s := &tv.Tree.Spans[r.Root]
		if red.InRange(s.End, now) {
			root := tv.Tree.Parent[r.Root] == tree.None && s.Parent.IsZero()
			node := c.stats.Node(tv.Service(r.Root), red.Service)
			c.stats.RecordWork(node, red.Work{End: s.End, Self: r.Self, OwnError: r.OwnError, Root: root})
			c.recordSlow(tv, r.Root, node)
		}
	}
	c.unmatched, c.matched = c.unmatched[:0], append(c.matched[:0], make([]bool, len(tv.Entries))...)
	for _, i := range tv.Tree.Order {
		if parentIndex := tv.Tree.Parent[i]; parentIndex != tree.None && tv.Tree.Spans[i].Kind.Receives() {
			c.countMatched(tv, parentIndex, i, now)
		}
	}
	for _, i := range tv.Tree.Order {
		if tv.Tree.Spans[i].Kind.Sends() && !c.matched[i] {
			c.countUnmatched(tv, i, now)
		}
	}
}

// recordSlow records span i if it lasted long enough to be a long poll.
func (c *callCounter) recordSlow(tv *model.TraceView, i int32, node *red.Node) {
	if e := &tv.Entries[i]; e.Start != 0 && e.Start < e.End && e.End-e.Start >= red.SlowThreshold {
		c.stats.RecordSlow(node, red.SlowSpan{Name: tv.Request(i).BytesOf(e.Name), Kind: e.Kind, LongRunning: isLongRunning(tv, i)})
	}
}

// countMatched counts the call received by span i. A client span with several receivers counts
// once.
func (c *callCounter) countMatched(tv *model.TraceView, parentIndex, i int32, now time.Time) {
	client, server := tv.Service(parentIndex), tv.Service(i)
	counted, e := c.matched[parentIndex], &tv.Entries[parentIndex]
	c.matched[parentIndex] = true
	if client == server || counted && tv.Tree.Spans[parentIndex].Kind.Sends() {
		return
	}
	if !tv.Tree.Spans[parentIndex].Kind.Sends() {
		e = &tv.Entries[i]
	} else {
		c.learn(c.addressKey(tv, parentIndex), server)
	}
	r, s := newRequest(e.Start, e.End, e.Kind, e.Status), &tv.Entries[i]
	r.Asynchronous = r.Asynchronous || s.Kind == otlp.KindConsumer
	if red.InRange(r.End, now) {
		r.LongRunning = c.stats.HasLongRunning() && c.stats.Node(server, red.Service).IsLongRunning(tv.Request(i).BytesOf(s.Name), s.Kind)
		c.stats.RecordCall(red.Edge{Client: client, Server: server}, red.Service, r, newRequest(s.Start, s.End, s.Kind, s.Status))
	}
}

// learn records the service seen at an address.
func (c *callCounter) learn(at []byte, server string) {
	if len(at) == 0 {
		return
	}
	known, ok := c.services[string(at)]
	switch {
	case ok && known != server && known != "":
		c.services[string(at)] = "" // a proxy or a reassigned address
	case !ok && len(c.services) < maxAddresses:
		c.services[string(at)] = server
	}
}

// countUnmatched counts a call without a server span if its attributes name the target.
func (c *callCounter) countUnmatched(tv *model.TraceView, i int32, now time.Time) {
	e := &tv.Entries[i]
	client := tv.Service(i)
	server, kind := dependency(tv, i)
	if kind == red.External {
		if name := c.services[string(c.addressKey(tv, i))]; name != "" {
			server, kind = name, red.Service
		}
	}
	if server != "" && server != client {
		if kind == red.External || kind == red.Service {
			c.unmatched = append(c.unmatched, UnmatchedCall{i, server})
		}
		if r := newRequest(e.Start, e.End, e.Kind, e.Status); red.InRange(r.End, now) {
			node := c.stats.Node(client, red.Service)
			c.recordSlow(tv, i, node)
			r.LongRunning = c.stats.HasLongRunning() && node.IsLongRunning(tv.Request(i).BytesOf(e.Name), e.Kind)
			c.stats.RecordCall(red.Edge{Client: client, Server: server}, kind, r, r)
		}
	}
}

// addressKey returns the calling service, address and port of span i, or nil without an address.
// The result is valid until the next call.
func (c *callCounter) addressKey(tv *model.TraceView, i int32) []byte {
	key := append(append(c.key[:0], tv.Service(i)...), 0x1f)
	from := len(key)
	if key = tv.AppendAttr(key, i, addressAttrs()...); len(key) == from {
		return nil
	}
	c.key = tv.AppendAttr(append(key, 0x1f), i, "server.port", "net.peer.port")
	return c.key
}

// dependency names the target of span i using current and deprecated semantic conventions:
// "system@location" for a database or broker, otherwise the address. The name is empty if unknown.
func dependency(tv *model.TraceView, i int32) (string, red.Kind) {
	if system := tv.AttrText(i, "db.system.name", "db.system"); system != "" {
		return joinLocation(system, tv.AttrText(i, "server.address", "net.peer.name", "db.namespace", "db.name")), red.Database
	}
	if system := tv.AttrText(i, "messaging.system"); system != "" {
		return joinLocation(system, tv.AttrText(i, "messaging.destination.name", "messaging.destination", "server.address")), red.Queue
	}
	return tv.AttrText(i, addressAttrs()...), red.External
}

// addressAttrs returns the attributes that name the target of a call, in order of preference.
func addressAttrs() []string { return []string{"peer.service", "server.address", "net.peer.name"} }

func joinLocation(system, location string) string {
	if location == "" {
		return system
	}
	return system + "@" + location
}
