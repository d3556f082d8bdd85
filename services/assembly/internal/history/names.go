package history

import (
	"context"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// maxNames is the limit of ListNamesResponse.
const maxNames = 20_000

// Names returns the services, dependencies and Kubernetes namespaces of all retained telemetry.
func (rd *Reader) Names(ctx context.Context) (*assemblyv1.ListNamesResponse, error) {
	allTime := interval{0, roundUp(rd.Now().UnixMilli(), step) + maxSkew}

	found, err := rd.readLastTimes(ctx, allTime, entity.ItemsSeries, spanseries.EdgeClient, spanseries.EdgeConnect)
	if err != nil {
		return nil, err
	}

	ids := map[string]bool{}
	namespaces := map[string]map[string]bool{}

	for _, r := range newInventory(found).records {
		var namespace string

		switch r.kind {
		case assemblyv1.EntityKind_ENTITY_KIND_WORKLOAD:
			namespace = entity.IDPath(r.id, 4)[1] // cluster, namespace, kind, name
		case assemblyv1.EntityKind_ENTITY_KIND_POD:
			namespace = entity.IDPath(r.id, 3)[1] // cluster, namespace, name
		}

		if namespace != "" {
			if namespaces[namespace] == nil {
				namespaces[namespace] = map[string]bool{}
			}
			maps.Copy(namespaces[namespace], r.services)
		}
		maps.Copy(ids, r.services)
	}

	resp := &assemblyv1.ListNamesResponse{ServiceIds: firstSorted(ids, maxNames)}
	remaining := maxNames

	for _, name := range firstSorted(namespaces, maxNames) {
		running := firstSorted(namespaces[name], remaining)
		remaining -= len(running)
		resp.Namespaces = append(resp.Namespaces, &assemblyv1.KubernetesNamespace{Name: name, ServiceIds: running})
	}
	return resp, nil
}

// firstSorted returns the smallest keys of m in order.
func firstSorted[V any](m map[string]V, limit int) []string {
	return slices.Sorted(maps.Keys(m))[:min(len(m), limit)]
}
