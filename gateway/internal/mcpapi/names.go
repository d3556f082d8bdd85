package mcpapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/util/strutil"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const (
	maxSuggestions = 3
	// minSimilarity is the Jaro-Winkler similarity from which a name is suggested. It is the
	// threshold above which Winkler (1990) treats two strings as similar.
	minSimilarity = 0.7
	// maxEntities is the largest page of ListEntities.
	maxEntities = 1000
)

// checkService returns NOT_FOUND with the closest known names if no retained telemetry has a service
// or dependency with the name or ID, and facts do not use the name. It returns nil for "" and if the lookup fails, so that the tools
// do not depend on it.
func (a API) checkService(ctx context.Context, service string) error {
	if a.isService(ctx, service) {
		return nil
	}
	if _, ok := a.findEntity(ctx, service, nil); ok {
		return nil
	}

	names := a.serviceIDs(ctx)
	if isName := entity.ServiceName(service) == service; isName {
		for i, id := range names {
			names[i] = entity.ServiceName(id)
		}
	}
	return unknownNameError("service", service, names, "list_services")
}

// isService reports whether retained telemetry has a service or dependency with the name or ID. It is also true for ""
// and if the lookup fails.
func (a API) isService(ctx context.Context, service string) bool {
	if service == "" {
		return true
	}

	found, err := a.Assembly.ListEntities(ctx, &assemblyv1.ListEntitiesRequest{Service: service, PageSize: 1})
	return err != nil || len(found.GetEntities()) > 0
}

// serviceIDs returns candidates for suggestions, possibly repeated: the services in any signal and
// the recent dependencies. A failed lookup only shortens the list.
func (a API) serviceIDs(ctx context.Context) (ids []string) {
	services, _ := a.Assembly.ListEntities(ctx, &assemblyv1.ListEntitiesRequest{Kind: assemblyv1.EntityKind_ENTITY_KIND_SERVICE, PageSize: maxEntities})
	for _, e := range services.GetEntities() {
		ids = append(ids, e.GetServiceIds()...)
	}

	nodes, _ := a.Assembly.ListServices(ctx, new(assemblyv1.ListServicesRequest))
	for _, s := range nodes.GetServices() {
		ids = append(ids, s.GetId())
	}
	return ids
}

// unknownNameError returns NOT_FOUND with the known names that are closest to name. Without any, it
// refers to listTool.
func unknownNameError(kind, name string, known []string, listTool string) error {
	message := fmt.Sprintf("unknown %s %s", kind, quote(name))
	closest := closestNames(name, known)
	if len(closest) == 0 {
		return status.Errorf(codes.NotFound, "%s; %s lists the known names", message, listTool)
	}

	for i := range closest {
		closest[i] = quote(closest[i])
	}
	return status.Error(codes.NotFound, message+". "+markUntrusted("Closest known names: "+strings.Join(closest, ", ")))
}

// closestNames returns up to maxSuggestions names that resemble or contain name in any case, closest
// first.
func closestNames(name string, known []string) []string {
	name = strings.ToLower(name)
	matcher := strutil.NewJaroWinklerMatcher(name)
	similarity := make(map[string]float64)
	for _, candidate := range known {
		lower := strings.ToLower(candidate)
		if score := matcher.Score(lower); score >= minSimilarity || strings.Contains(lower, name) {
			similarity[candidate] = score
		}
	}

	closest := slices.Sorted(maps.Keys(similarity))
	slices.SortStableFunc(closest, func(a, b string) int { return cmp.Compare(similarity[b], similarity[a]) })
	return closest[:min(len(closest), maxSuggestions)]
}
