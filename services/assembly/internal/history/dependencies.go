package history

import (
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
)

// newIndex returns the index of the resources and nodes in the series.
func newIndex(all []*series) *entity.Index {
	var traced, others []entity.Resource

	// Most series repeat a node or a resource, and each costs the index several lookups.
	isTraced := map[entity.Resource]bool{}
	addTraced := func(r entity.Resource) {
		if !isTraced[r] {
			isTraced[r] = true
			traced = append(traced, r)
		}
	}

	for _, s := range all {
		l := s.GetLabels()
		if l[spanseries.Server] != "" {
			addTraced(entity.Resource{Service: entity.ParseService(l[spanseries.Client]), Dependency: l[spanseries.ClientKind]})
			addTraced(entity.Resource{Service: entity.ParseService(l[spanseries.Server]), Dependency: l[spanseries.ServerKind]})
			continue
		}

		if r, signal := entity.FromLabels(l); signal == "" || signal == entity.Traces {
			addTraced(r)
		} else {
			others = append(others, r)
		}
	}
	return entity.NewIndex(traced, others)
}

// ends returns the entities that an edge series connects. It returns false if they are two names of
// one entity, such as a service and its sidecar.
func ends(x *entity.Index, s *series) (client, server entity.Resource, ok bool) {
	l := s.GetLabels()
	client = x.ResolveID(l[spanseries.Client], l[spanseries.ClientKind])
	server = x.ResolveID(l[spanseries.Server], l[spanseries.ServerKind])
	return client, server, client.Service != server.Service || l[spanseries.Client] == l[spanseries.Server]
}
