package history

import (
	"context"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Services returns the services of Graph and, without statistics, those that send only metrics or
// logs. They are ordered by name and then by ID.
func (rd *Reader) Services(ctx context.Context, r Range, view assemblyv1.StatisticsView) ([]*assemblyv1.Service, error) {
	q, err := rd.discover(ctx, r)
	if err != nil {
		return nil, err
	}

	q.scope = scopeNodes
	q.view = view

	if err := q.measure(ctx); err != nil {
		return nil, err
	}

	untraced, err := rd.untraced(ctx, r)
	if err != nil {
		return nil, err
	}

	all := q.graph.services()
	for _, s := range all {
		delete(untraced, s.GetId())
	}

	for _, details := range untraced {
		all = append(all, details.GetService())
	}
	slices.SortFunc(all, compareServices)
	return all, nil
}

// untraced returns the services that sent metrics or logs but no spans, by ID. Each has its instances.
func (rd *Reader) untraced(ctx context.Context, r Range) (map[string]*assemblyv1.GetServiceResponse, error) {
	now := rd.Now().UnixMilli()
	found, err := rd.readTimes(ctx, r.listed(now), entity.ItemsSeries)
	if err != nil {
		return nil, err
	}

	owners := newInventory(found).owners
	byID := make(map[string]*assemblyv1.GetServiceResponse)
	for e, id := range owners {
		if e.kind != assemblyv1.EntityKind_ENTITY_KIND_SERVICE || e.signals[string(entity.Traces)] {
			continue
		}

		parts := entity.ParseService(id)
		byID[id] = &assemblyv1.GetServiceResponse{Service: &assemblyv1.Service{
			Id: id, Name: parts.Name, Namespace: parts.Namespace, Environment: parts.Environment,
			Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE, LastSeenTime: seenTime(e.last, now),
		}}
	}

	for e, id := range owners {
		if details := byID[id]; details != nil && e.kind == assemblyv1.EntityKind_ENTITY_KIND_INSTANCE {
			instance := &assemblyv1.ServiceInstance{Id: e.name, Version: e.latestVersion(), LastSeenTime: seenTime(e.last, now)}
			details.Instances = append(details.Instances, instance)
		}
	}

	for _, details := range byID {
		slices.SortFunc(details.GetInstances(), compareInstances)
	}
	return byID, nil
}

// latestVersion returns the version of an instance that appeared last, or "".
func (r *record) latestVersion() string {
	latest := new(record)
	for rel := range r.relations {
		version := rel.to
		isLater := version.first > latest.first || version.first == latest.first && version.name > latest.name
		if rel.kind == hasVersion && isLater {
			latest = version
		}
	}
	return latest.name
}
