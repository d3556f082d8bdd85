package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const maxOperations = 500

// Errors of Reader.Service and Reader.Charges.
var (
	ErrNotFound  = errors.New("service not found")
	ErrAmbiguous = errors.New("several services have this name")
)

// Service returns the service with the given ID, else the only service with that name. Among
// names, services with spans take precedence. One without spans has only instances and no statistics.
func (rd *Reader) Service(ctx context.Context, idOrName string, r Range) (*assemblyv1.GetServiceResponse, error) {
	q, err := rd.discover(ctx, r)
	if err != nil {
		return nil, err
	}

	g := q.graph

	var untraced map[string]*assemblyv1.GetServiceResponse
	if g.nodes[idOrName] == nil {
		untraced, err = rd.untraced(ctx, r)
		if err != nil {
			return nil, err
		}
	}
	if details := untraced[idOrName]; details != nil {
		return details, nil
	}

	id, err := findService(g.nodes, idOrName)
	if errors.Is(err, ErrNotFound) {
		id, err = findService(untraced, idOrName)
		return untraced[id], err
	}
	if err != nil {
		return nil, err
	}

	q.operationsOf = id
	q.senders = g.sendersAround(id)

	if err := q.measure(ctx); err != nil {
		return nil, err
	}

	n := g.nodes[id]
	resp := &assemblyv1.GetServiceResponse{
		Service: g.service(id), Operations: g.operations(n), Instances: g.instances(n), Versions: g.versions(n),
	}
	for _, e := range g.sortedEdges() {
		if e.GetServerId() == id {
			resp.Callers = append(resp.Callers, e)
		}
		if e.GetClientId() == id {
			resp.Callees = append(resp.Callees, e)
		}
	}
	return resp, nil
}

func findService[T any](byID map[string]*T, idOrName string) (id string, err error) {
	if byID[idOrName] != nil {
		return idOrName, nil
	}

	var ids []string
	for id := range byID {
		if entity.MatchService(idOrName, id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)

	switch {
	case len(ids) == 0 || idOrName == "":
		return "", ErrNotFound
	case len(ids) > 1:
		return "", fmt.Errorf("%w; use one of the IDs %q", ErrAmbiguous, ids)
	}
	return ids[0], nil
}

type operation struct {
	stats
	longRunning bool
}

func (g *graph) operations(n *node) (all []*assemblyv1.Operation) {
	for name, o := range n.operations {
		all = append(all, &assemblyv1.Operation{Name: name, WaitsByDesign: o.longRunning, Red: o.red(g.length, g.covered)})
	}
	slices.SortFunc(all, compareOperations)
	return all[:min(len(all), maxOperations)]
}

// compareOperations orders operations by request count, highest first, and then by name.
func compareOperations(a, b *assemblyv1.Operation) int {
	if c := cmp.Compare(b.GetRed().GetRequests(), a.GetRed().GetRequests()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetName(), b.GetName())
}

// sumBy sums the non-empty series by a key derived from their labels.
func sumBy[K comparable](all []*series, key func(labels map[string]string) K) map[K]*stats {
	sums := make(map[K]*stats)
	for _, s := range all {
		if len(s.GetIncrements()) > 0 {
			entry(sums, key(s.GetLabels())).add(s)
		}
	}
	return sums
}

func (g *graph) instances(n *node) (all []*assemblyv1.ServiceInstance) {
	type instance struct{ id, version string }
	key := func(l map[string]string) instance { return instance{l[spanseries.Instance], l[spanseries.Version]} }
	for in, st := range sumBy(n.byInstance, key) {
		all = append(all, &assemblyv1.ServiceInstance{
			Id: in.id, Version: in.version, Red: st.red(g.length, g.covered), LastSeenTime: seenTime(st.last, g.now),
		})
	}
	slices.SortFunc(all, compareInstances)
	return all
}

// compareInstances orders instances by ID and then by version.
func compareInstances(a, b *assemblyv1.ServiceInstance) int {
	if c := cmp.Compare(a.GetId(), b.GetId()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetVersion(), b.GetVersion())
}

func (g *graph) versions(n *node) (all []*assemblyv1.ServiceVersion) {
	sums := sumBy(n.byInstance, func(l map[string]string) string { return l[spanseries.Version] })
	for _, version := range slices.Sorted(maps.Keys(sums)) {
		st := sums[version]
		all = append(all, &assemblyv1.ServiceVersion{Version: version, Red: st.red(g.length, g.covered), LastSeenTime: seenTime(st.last, g.now)})
	}
	return all
}
