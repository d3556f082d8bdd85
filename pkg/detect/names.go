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
		// The names and the statements of calls tell their targets.
		if op.wider != nil && op.Key.Class != Call || op.Key.Metric != "" {
			continue
		}

		row := &summary.Row{Key: op.Key.Key()}
		if op.LastSuccess == 0 {
			row.Outcome = summary.Failed
		}

		if op.Key.Class == Entry || op.Key.Class == Message {
			row.Role = summary.Request
			row.Peer = summary.Peer{}
		}

		rows = append(rows, row)

		for _, callee := range slices.Sorted(maps.Keys(op.Callees)) {
			answered := *row
			answered.Callee.Service = callee
			rows = append(rows, &answered)
		}
	}

	return identity.New(senders, rows, slices.Concat(links, p.Edges.links()))
}

// Key returns the key that the identity table has for an operation.
func (o Operation) Key() summary.Key {
	k := summary.Key{Step: summary.Step{Service: o.Service, Name: o.Name, Detail: o.Detail, Peer: o.Peer}, Role: summary.Request}

	switch {
	case o.Class != Call:
	case o.Peer.Kind == entity.Queue:
		k.Role = summary.Send
	default:
		k.Role = summary.Call
	}

	return k
}

// ServiceIDs returns the IDs of all senders.
func (p *Profile) ServiceIDs() (ids []string) {
	for _, s := range p.Services {
		ids = append(ids, s.ID)
	}

	return ids
}
