package alert

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// Graph is the part of the identity table by which alerts are grouped. It is keyed by the ID of an entity, and is immutable once it is shared.
type Graph map[string]Node

// Node is the place of an entity in a Graph.
type Node struct {
	// Uses and UsedBy are sorted. A producer uses the consumers of its messages.
	Uses, UsedBy []string
	IsTraced     bool
	// Hosts lists the nodes or hosts of its replicas, sorted.
	Hosts []string
}

// IsUnplaced reports whether an entity has no spans and no known user, as a proxy with only logs has.
func (g Graph) IsUnplaced(id string) bool {
	n := g[id]
	return !n.IsTraced && len(n.Uses)+len(n.UsedBy) == 0
}

// Around returns some entities and their direct neighbors.
func (g Graph) Around(ids ...string) map[string]bool {
	all := map[string]bool{}

	for _, id := range ids {
		all[id] = true

		for _, neighbor := range slices.Concat(g[id].Uses, g[id].UsedBy) {
			all[neighbor] = true
		}
	}

	return all
}

// Connected returns some entities and all that calls connect with them, in either direction.
func (g Graph) Connected(ids ...string) map[string]bool {
	return g.reach(ids, func(n Node) []string { return slices.Concat(n.Uses, n.UsedBy) })
}

// Users returns an entity and all that use it, directly or not.
func (g Graph) Users(id string) map[string]bool {
	return g.reach([]string{id}, func(n Node) []string { return n.UsedBy })
}

// Dependencies returns an entity and all that it uses, directly or not.
func (g Graph) Dependencies(id string) map[string]bool {
	return g.reach([]string{id}, func(n Node) []string { return n.Uses })
}

func (g Graph) reach(from []string, neighbors func(Node) []string) map[string]bool {
	reached := map[string]bool{}

	for pending := slices.Clone(from); len(pending) > 0; pending = pending[1:] {
		if id := pending[0]; !reached[id] {
			reached[id] = true
			pending = append(pending, neighbors(g[id])...)
		}
	}

	return reached
}

// Parties returns the distinct entities of a blame.
func (b Blame) Parties() (ids []string) {
	for _, id := range []string{b.OwnerID, b.ClientID, b.ServiceID} {
		if id != "" && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}

	return ids
}

// names gives the entities of the identity table to alerts.
type names struct {
	table *identity.Table
	graph Graph
	// senders has the entity of each service in the profile.
	senders map[string]string
}

func newNames(p *detect.Profile, links []identity.Link) *names {
	n := &names{table: p.Table(links), graph: Graph{}, senders: map[string]string{}}

	for _, id := range p.ServiceIDs() {
		n.senders[id] = n.table.Sender(id, "").ID()
	}

	for sender := range p.Senders {
		id := n.table.Sender(sender.Service.ID(), sender.Replica()).ID()

		if node := n.graph[id]; sender.Host != "" {
			node.Hosts = withSorted(node.Hosts, sender.Host)
			n.graph[id] = node
		}
	}

	for _, e := range n.table.Entities() {
		node := n.graph[e.ID()]
		node.IsTraced = e.IsTraced
		n.graph[e.ID()] = node

		for used := range e.Dependencies {
			n.graph.Connect(e.ID(), used.ID())
		}
	}

	return n
}

// Connect adds a dependency to a graph that is not shared yet.
func (g Graph) Connect(user, used string) {
	if user == used {
		return
	}

	from, to := g[user], g[used]
	from.Uses = withSorted(from.Uses, used)
	to.UsedBy = withSorted(to.UsedBy, user)

	g[user] = from
	g[used] = to
}

func withSorted(ids []string, id string) []string {
	i, isListed := slices.BinarySearch(ids, id)
	if isListed {
		return ids
	}

	return slices.Insert(ids, i, id)
}

// blame returns the entities of an alert, by its largest part.
func (n *names) blame(a *Alert) Blame {
	if a.Service == "" {
		return Blame{}
	}

	var top summary.Key
	if len(a.Parts) > 0 {
		top = a.Parts[0].Key
	}

	service := n.table.Sender(a.Service, "")
	if top.Role == summary.Log {
		service = n.table.Sender(a.Service, top.Replica)
	}

	b := Blame{ServiceID: service.ID(), OwnerID: service.ID()}
	if a.Owner != "" && a.Owner != a.Service {
		b.OwnerID = n.table.Sender(entity.Identified(a.Owner), "").ID()
	}

	call := detect.Operation{Class: detect.Call, Service: top.Charge.Client, Peer: top.Peer}
	if a.Class == detect.Call {
		call = a.Operation
	}
	if call.Service == "" {
		return b
	}

	b.ClientID = n.table.Sender(call.Service, "").ID()

	// Only the table knows which store a call without an address reaches.
	key := call.Key()
	if callee := n.table.Callee(&key); callee != nil && (a.Owner == "" || !n.graph[b.OwnerID].IsTraced || a.Owner != entity.Identified(a.Owner)) {
		b.OwnerID = cmp.Or(callee.ID(), b.OwnerID)
	}

	if b.ClientID == b.OwnerID {
		b.ClientID = ""
	}

	return b
}

// suspects returns the senders that must not be learned while an alert fires, sorted. A fault disturbs the neighbors of its
// parties too, and the senders whose place is unknown may be among those.
func (n *names) suspects(a *Alert) (ids []string) {
	if a.Variant == detect.Chronic {
		return nil
	}
	if !a.Pages() {
		return []string{a.Service}
	}

	scope := n.graph.Around(a.Parties()...)

	for sender, id := range n.senders {
		if sender == a.Service || scope[id] || n.graph.IsUnplaced(id) {
			ids = append(ids, sender)
		}
	}

	slices.Sort(ids)

	return ids
}
