package kube

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// lookback is the period before an incident in which entities are considered, so that a service that
// has stopped reporting can be located.
const lookback = 5 * time.Minute

// Entities lists the entities of the tenant in the context.
type Entities interface {
	ListEntities(context.Context, *assemblyv1.ListEntitiesRequest, ...grpc.CallOption) (*assemblyv1.ListEntitiesResponse, error)
}

// report is a pod or workload as telemetry describes it. Its contents are untrusted.
type report struct {
	cluster, namespace  string
	workload            ref    // zero if unknown
	pod                 string // name or UID
	instance, version   string
	firstSeen, lastSeen time.Time
}

// inventory holds entities by ID.
type inventory map[string]*assemblyv1.Entity

// listEntities returns the entities that match req and were seen since the given period before the
// incident.
func (c *cluster) listEntities(ctx context.Context, r action.Request, before time.Duration, req *assemblyv1.ListEntitiesRequest) (inventory, error) {
	if id := tenant.FromContext(ctx); len(c.cfg.namespacesOf(id)) == 0 {
		return nil, notApplicable("changes to Kubernetes are not enabled for tenant %s (remediation.kube-namespaces)", id)
	}

	req.StartTime, req.PageSize = timestamppb.New(r.Incident.GetStartTime().AsTime().Add(-before)), 1000
	for inv := (inventory{}); len(inv) < maxListed; {
		page, err := c.entities.ListEntities(ctx, req)
		if err != nil {
			return nil, fmt.Errorf("list entities: %w", err)
		}

		for _, e := range page.GetEntities() {
			inv[e.GetId()] = e
		}

		req.PageToken = page.GetNextPageToken()
		if req.PageToken == "" {
			return inv, nil
		}
	}
	return nil, refused("the cause has more than %d entities", maxListed)
}

// serviceReports returns the pods and workloads of the service at fault.
func (c *cluster) serviceReports(ctx context.Context, r action.Request, before time.Duration) ([]report, error) {
	inv, err := c.listEntities(ctx, r, before, &assemblyv1.ListEntitiesRequest{Service: entity.ExactFilter(r.Cause.GetServiceId())})
	var reports []report
	for _, id := range slices.Sorted(maps.Keys(inv)) {
		switch e := inv[id]; e.GetKind() {
		case assemblyv1.EntityKind_ENTITY_KIND_WORKLOAD:
			reports = append(reports, workloadReport(e))
		case assemblyv1.EntityKind_ENTITY_KIND_INSTANCE:
			reports = append(reports, inv.instanceReports(e)...)
		}
	}
	return reports, err
}

// nodeReports returns the pods on the node at fault.
func (c *cluster) nodeReports(ctx context.Context, r action.Request) ([]report, error) {
	inv, err := c.listEntities(ctx, r, lookback, &assemblyv1.ListEntitiesRequest{Kind: assemblyv1.EntityKind_ENTITY_KIND_POD})
	host := entity.FormatID("host", r.Cause.GetNode())
	var reports []report
	for _, id := range slices.Sorted(maps.Keys(inv)) {
		for _, relation := range inv[id].GetRelations() {
			if relation.GetEntityId() == host {
				reports = append(reports, inv.podReport(inv[id]))
				break
			}
		}
	}
	return reports, err
}

func workloadReport(e *assemblyv1.Entity) report {
	p := entity.IDPath(e.GetId(), 4)
	return report{cluster: p[0], namespace: p[1], workload: ref{Namespace: p[1], Kind: p[2], Name: p[3]}}
}

func (inv inventory) podReport(e *assemblyv1.Entity) report {
	p := entity.IDPath(e.GetId(), 3)
	r := report{cluster: p[0], namespace: p[1], pod: p[2], firstSeen: firstSeen(e), lastSeen: lastSeen(e)}
	if owners := inv.related(e, assemblyv1.EntityKind_ENTITY_KIND_WORKLOAD); len(owners) == 1 {
		r.workload = workloadReport(owners[0]).workload
	}
	return r
}

// instanceReports returns a report for each combination of a pod and a version of an instance.
func (inv inventory) instanceReports(instance *assemblyv1.Entity) []report {
	pods := inv.related(instance, assemblyv1.EntityKind_ENTITY_KIND_POD)
	for _, container := range inv.related(instance, assemblyv1.EntityKind_ENTITY_KIND_CONTAINER) {
		pods = append(pods, inv.related(container, assemblyv1.EntityKind_ENTITY_KIND_POD)...)
	}

	versions := inv.related(instance, assemblyv1.EntityKind_ENTITY_KIND_VERSION)
	var reports []report
	for _, p := range pods {
		r := inv.podReport(p).during(instance)
		r.instance = instance.GetName()
		if len(versions) == 0 {
			reports = append(reports, r)
		}

		for _, v := range versions {
			r.version = v.GetName()
			reports = append(reports, r.during(v))
		}
	}
	return reports
}

func (inv inventory) related(e *assemblyv1.Entity, kind assemblyv1.EntityKind) []*assemblyv1.Entity {
	var found []*assemblyv1.Entity
	for _, rel := range e.GetRelations() {
		if to := inv[rel.GetEntityId()]; to.GetKind() == kind {
			found = append(found, to)
		}
	}
	return found
}

// during narrows the period of r to that in which e was seen.
func (r report) during(e *assemblyv1.Entity) report {
	if firstSeen(e).After(r.firstSeen) {
		r.firstSeen = firstSeen(e)
	}
	if lastSeen(e).Before(r.lastSeen) {
		r.lastSeen = lastSeen(e)
	}
	return r
}

func firstSeen(e *assemblyv1.Entity) time.Time { return e.GetFirstSeenTime().AsTime() }
func lastSeen(e *assemblyv1.Entity) time.Time  { return e.GetLastSeenTime().AsTime() }

// filter returns the items for which keep is true, without modifying items.
func filter[T any](items []T, keep func(T) bool) []T {
	var kept []T
	for _, item := range items {
		if keep(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

// otherReplicas counts the pods that still report and belong to a workload other than target.
func otherReplicas(reports []report, target ref) int32 {
	const maxSilence = 30 * time.Second
	var latest time.Time

	for _, r := range reports {
		if r.lastSeen.After(latest) {
			latest = r.lastSeen
		}
	}

	pods := map[[3]string]bool{}
	for _, r := range reports {
		inOtherWorkload := r.workload != (ref{}) && r.workload != target
		isReporting := latest.Sub(r.lastSeen) <= maxSilence
		if r.pod != "" && inOtherWorkload && isReporting {
			pods[[3]string{r.cluster, r.namespace, r.pod}] = true
		}
	}
	return int32(len(pods))
}
