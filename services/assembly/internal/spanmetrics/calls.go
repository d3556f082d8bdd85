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
	stats *red.Book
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

func (c *callCounter) count(p *model.TraceView, now time.Time) {
	p.Workload.Measure(p.Tree)
	for _, r := range p.Workload.Requests {
		s := &p.Tree.Spans[r.Root]
		if red.InRange(s.End, now) {
			root := p.Tree.Parent[r.Root] == tree.None && s.Parent.IsZero()
			node := c.stats.Node(p.Service(r.Root), red.Service)
			c.stats.Work(node, red.Work{End: s.End, Self: r.Self, OwnError: r.OwnError, Root: root})
			c.recordSlow(p, r.Root, node)
		}
	}
	c.unmatched, c.matched = c.unmatched[:0], append(c.matched[:0], make([]bool, len(p.Entries))...)
	for _, i := range p.Tree.Order {
		if up := p.Tree.Parent[i]; up != tree.None && p.Tree.Spans[i].Kind.Receives() {
			c.countMatched(p, up, i, now)
		}
	}
	for _, i := range p.Tree.Order {
		if p.Tree.Spans[i].Kind.Sends() && !c.matched[i] {
			c.countUnmatched(p, i, now)
		}
	}
}

// recordSlow records span i if it lasted long enough to be a long poll.
func (c *callCounter) recordSlow(p *model.TraceView, i int32, of *red.Node) {
	if e := &p.Entries[i]; e.Start != 0 && e.Start < e.End && e.End-e.Start >= red.Held {
		c.stats.Slow(of, red.Slow{Name: p.Request(i).BytesOf(e.Name), Kind: e.Kind, Waits: waitsByDesign(p, i)})
	}
}

// countMatched counts the call received by span i. A client span with several receivers counts
// once.
func (c *callCounter) countMatched(p *model.TraceView, up, i int32, now time.Time) {
	client, server := p.Service(up), p.Service(i)
	counted, e := c.matched[up], &p.Entries[up]
	c.matched[up] = true
	if client == server || counted && p.Tree.Spans[up].Kind.Sends() {
		return
	}
	if !p.Tree.Spans[up].Kind.Sends() {
		e = &p.Entries[i]
	} else {
		c.learn(c.addressKey(p, up), server)
	}
	r, s := newRequest(e.Start, e.End, e.Kind, e.Status), &p.Entries[i]
	r.Asynchronous = r.Asynchronous || s.Kind == otlp.KindConsumer
	if red.InRange(r.End, now) {
		r.Waits = c.stats.Waiting() && c.stats.Node(server, red.Service).Waits(p.Request(i).BytesOf(s.Name), s.Kind)
		c.stats.Call(red.Edge{Client: client, Server: server}, red.Service, r, newRequest(s.Start, s.End, s.Kind, s.Status))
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
func (c *callCounter) countUnmatched(p *model.TraceView, i int32, now time.Time) {
	e := &p.Entries[i]
	client := p.Service(i)
	server, kind := dependency(p, i)
	if kind == red.External {
		if name := c.services[string(c.addressKey(p, i))]; name != "" {
			server, kind = name, red.Service
		}
	}
	if server != "" && server != client {
		if kind == red.External || kind == red.Service {
			c.unmatched = append(c.unmatched, UnmatchedCall{i, server})
		}
		if r := newRequest(e.Start, e.End, e.Kind, e.Status); red.InRange(r.End, now) {
			node := c.stats.Node(client, red.Service)
			c.recordSlow(p, i, node)
			r.Waits = c.stats.Waiting() && node.Waits(p.Request(i).BytesOf(e.Name), e.Kind)
			c.stats.Call(red.Edge{Client: client, Server: server}, kind, r, r)
		}
	}
}

// addressKey returns the calling service, address and port of span i, or nil without an address.
// The result is valid until the next call.
func (c *callCounter) addressKey(p *model.TraceView, i int32) []byte {
	key := append(append(c.key[:0], p.Service(i)...), 0x1f)
	from := len(key)
	if key = p.AppendAttr(key, i, addressAttrs()...); len(key) == from {
		return nil
	}
	c.key = p.AppendAttr(append(key, 0x1f), i, "server.port", "net.peer.port")
	return c.key
}

// dependency names the target of span i using current and deprecated semantic conventions:
// "system@location" for a database or broker, otherwise the address. The name is empty if unknown.
func dependency(p *model.TraceView, i int32) (string, red.Kind) {
	if system := p.AttrText(i, "db.system.name", "db.system"); system != "" {
		return joinLocation(system, p.AttrText(i, "server.address", "net.peer.name", "db.namespace", "db.name")), red.Database
	}
	if system := p.AttrText(i, "messaging.system"); system != "" {
		return joinLocation(system, p.AttrText(i, "messaging.destination.name", "messaging.destination", "server.address")), red.Queue
	}
	return p.AttrText(i, addressAttrs()...), red.External
}

// addressAttrs returns the attributes that name the target of a call, in order of preference.
func addressAttrs() []string { return []string{"peer.service", "server.address", "net.peer.name"} }

func joinLocation(system, where string) string {
	if where == "" {
		return system
	}
	return system + "@" + where
}
