package history

import (
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
)

// newIndex returns the index of the resources and nodes in the series.
func newIndex(all []*series) *entity.Index {
	var traced, others []entity.Resource
	for _, s := range all {
		l := s.GetLabels()
		switch r, signal := entity.FromLabels(l); {
		case l[spanseries.Server] != "":
			traced = append(traced,
				entity.Resource{Service: entity.ParseService(l[spanseries.Client]), Dependency: l[spanseries.ClientKind]},
				entity.Resource{Service: entity.ParseService(l[spanseries.Server]), Dependency: l[spanseries.ServerKind]})
		case signal == "" || signal == entity.Traces:
			traced = append(traced, r)
		default:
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
