package detect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// Table returns the identity table for the senders and the calls that the profile knows.
func (p *Profile) Table(links []identity.Link) *identity.Table {
	order := map[identity.Sender]string{}
	for s := range p.Senders {
		order[s] = fmt.Sprint(s)
	}

	senders := slices.SortedFunc(maps.Keys(order), func(a, b identity.Sender) int { return cmp.Compare(order[a], order[b]) })

	var rows []*summary.Row

	for _, op := range p.Operations {
		if op.wider != nil || op.Key.Metric != "" {
			continue
		}

		row := &summary.Row{Key: op.Key.Key()}
		if op.Key.Class == Entry || op.Key.Class == Message {
			row.Role = summary.Request
			row.Peer = summary.Peer{}
		}

		rows = append(rows, row)

		if op.Key.Class != Call {
			continue
		}

		for _, callee := range slices.Sorted(maps.Keys(op.Callees)) {
			answered := *row
			answered.Callee.Service = callee
			rows = append(rows, &answered)
		}
	}

	return identity.New(senders, rows, slices.Concat(links, p.Edges.links()))
}

// Key returns the key that the identity table has for the widest level of an operation.
func (o Operation) Key() summary.Key {
	o = o.widest()
	k := summary.Key{Step: summary.Step{Service: o.Service, Name: o.Name, Peer: o.Peer}, Role: summary.Request}

	switch {
	case o.Class != Call:
	case o.Peer.Kind == entity.Queue:
		k.Role = summary.Send
	default:
		k.Role = summary.Call
	}

	return k
}

// Backends yields each proxy without client spans with each of its backends. No call shows these dependencies.
func (p *Profile) Backends(yield func(proxy, backend string) bool) {
	for _, op := range p.Operations {
		if op.Key.Class != Request || op.wider != nil {
			continue
		}

		for _, backend := range slices.Sorted(maps.Keys(op.Callees)) {
			if !yield(op.Key.Service, backend) {
				return
			}
		}
	}
}

// ServiceIDs returns the IDs of all senders.
func (p *Profile) ServiceIDs() (ids []string) {
	for _, s := range p.Services {
		ids = append(ids, s.ID)
	}

	return ids
}
