package assembly

import (
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// maxAddresses bounds the address-to-service map. Further addresses are not learned.
const maxPeers = 10_000

// callCounter derives service graph edges and self time from closed traces.
//
// A call is a client or producer span whose child is a server or consumer span of another service.
// If the client span is missing, the server span is used instead. A call without a server span goes
// to the dependency named by its attributes, unless exactly one service has been seen at that
// address, in which case its span is assumed to be late.
type calls struct {
	book *red.Book
	// services maps an address key to the service seen there, or to "" if there were several.
	peers map[string]string
	key   []byte // buffer for addressKey
	// matched marks the spans whose call has been counted.
	answered []bool
	// unmatched holds the last trace's calls without a server span, except to databases and
	// brokers.
	open []openCall
}

// UnmatchedCall is a client span without a server span. Server is a service name or an address.
type openCall struct {
	span   int32
	server string
}

func (c *calls) count(p *picture, now time.Time) {
	p.work.Measure(p.tree)
	for _, r := range p.work.Requests {
		s := &p.tree.Spans[r.Root]
		if red.InRange(s.End, now) {
			root := p.tree.Parent[r.Root] == tree.None && s.Parent.IsZero()
			node := c.book.Node(p.Service(r.Root), red.Service)
			c.book.Work(node, red.Work{End: s.End, Self: r.Self, OwnError: r.OwnError, Root: root})
			c.slow(p, r.Root, node)
		}
	}
	c.open, c.answered = c.open[:0], append(c.answered[:0], make([]bool, len(p.entries))...)
	for _, i := range p.tree.Order {
		if up := p.tree.Parent[i]; up != tree.None && p.tree.Spans[i].Kind.Receives() {
			c.answer(p, up, i, now)
		}
	}
	for _, i := range p.tree.Order {
		if p.tree.Spans[i].Kind.Sends() && !c.answered[i] {
			c.unanswered(p, i, now)
		}
	}
}

// recordSlow records span i if it lasted long enough to be a long poll.
func (c *calls) slow(p *picture, i int32, of *red.Node) {
	if e := &p.entries[i]; e.start != 0 && e.start < e.end && e.end-e.start >= red.Held {
		c.book.Slow(of, red.Slow{Name: p.view(i).BytesOf(e.name), Kind: e.kind, Waits: waitsByDesign(p, i)})
	}
}

// countMatched counts the call received by span i. A client span with several receivers counts
// once.
func (c *calls) answer(p *picture, up, i int32, now time.Time) {
	client, server := p.Service(up), p.Service(i)
	counted, e := c.answered[up], &p.entries[up]
	c.answered[up] = true
	if client == server || counted && p.tree.Spans[up].Kind.Sends() {
		return
	}
	if !p.tree.Spans[up].Kind.Sends() {
		e = &p.entries[i]
	} else {
		c.learn(c.peer(p, up), server)
	}
	r, s := requestOf(e.start, e.end, e.kind, e.status), &p.entries[i]
	r.Asynchronous = r.Asynchronous || s.kind == otlp.KindConsumer
	if red.InRange(r.End, now) {
		r.Waits = c.book.Waiting() && c.book.Node(server, red.Service).Waits(p.view(i).BytesOf(s.name), s.kind)
		c.book.Call(red.Edge{Client: client, Server: server}, red.Service, r, requestOf(s.start, s.end, s.kind, s.status))
	}
}

// learn records the service seen at an address.
func (c *calls) learn(at []byte, server string) {
	if len(at) == 0 {
		return
	}
	known, ok := c.peers[string(at)]
	switch {
	case ok && known != server && known != "":
		c.peers[string(at)] = "" // a proxy or a reassigned address
	case !ok && len(c.peers) < maxPeers:
		c.peers[string(at)] = server
	}
}

// countUnmatched counts a call without a server span if its attributes name the target.
func (c *calls) unanswered(p *picture, i int32, now time.Time) {
	e := &p.entries[i]
	client := p.Service(i)
	server, kind := dependency(p, i)
	if kind == red.External {
		if name := c.peers[string(c.peer(p, i))]; name != "" {
			server, kind = name, red.Service
		}
	}
	if server != "" && server != client {
		if kind == red.External || kind == red.Service {
			c.open = append(c.open, openCall{i, server})
		}
		if r := requestOf(e.start, e.end, e.kind, e.status); red.InRange(r.End, now) {
			node := c.book.Node(client, red.Service)
			c.slow(p, i, node)
			r.Waits = c.book.Waiting() && node.Waits(p.view(i).BytesOf(e.name), e.kind)
			c.book.Call(red.Edge{Client: client, Server: server}, kind, r, r)
		}
	}
}

// addressKey returns the calling service, address and port of span i, or nil without an address.
// The result is valid until the next call.
func (c *calls) peer(p *picture, i int32) []byte {
	key := append(append(c.key[:0], p.Service(i)...), 0x1f)
	from := len(key)
	if key = p.appendAttr(key, i, addressKeys()...); len(key) == from {
		return nil
	}
	c.key = p.appendAttr(append(key, 0x1f), i, "server.port", "net.peer.port")
	return c.key
}

// dependency names the target of span i using current and deprecated semantic conventions:
// "system@location" for a database or broker, otherwise the address. The name is empty if unknown.
func dependency(p *picture, i int32) (string, red.Kind) {
	if system := p.attrText(i, "db.system.name", "db.system"); system != "" {
		return within(system, p.attrText(i, "server.address", "net.peer.name", "db.namespace", "db.name")), red.Database
	}
	if system := p.attrText(i, "messaging.system"); system != "" {
		return within(system, p.attrText(i, "messaging.destination.name", "messaging.destination", "server.address")), red.Queue
	}
	return p.attrText(i, addressKeys()...), red.External
}

// addressAttrs returns the attributes that name the target of a call, in order of preference.
func addressKeys() []string { return []string{"peer.service", "server.address", "net.peer.name"} }

func within(system, where string) string {
	if where == "" {
		return system
	}
	return system + "@" + where
}
