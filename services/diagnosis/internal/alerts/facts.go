package alerts

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// maxFacts limits the facts that an alert stores.
	maxFacts = 10
	// maxScopes limits the comparisons for one batch. Further alerts share the facts of the whole system.
	maxScopes = 10
	// leadTime is the time before an alert that its facts cover. A rule fires some time after the fault begins.
	leadTime = 2 * time.Minute
)

// FactReader is implemented by facts.Reader.
type FactReader interface {
	Nearest(context.Context, facts.Request) *diagnosisv1.Difference
}

func routeOf(labels map[string]string) string {
	return cmp.Or(labels["http_route"], labels["route"], labels["uri"], labels["handler"], labels["span_name"])
}

func environmentOf(labels map[string]string) string {
	return cmp.Or(labels["deployment_environment_name"], labels["deployment_environment"], labels["environment"], labels["env"])
}

// addFacts gives each alert the facts of its route and environment, and of the subject with the same index.
func (d *Diagnoser) addFacts(ctx context.Context, batch []*diagnosisv1.Alert, subjects []string, now time.Time) {
	type scope struct{ service, route, environment string }

	ctx, cancel := context.WithTimeout(ctx, analysisTimeout)
	defer cancel()

	byScope := map[scope]*diagnosisv1.Difference{}

	for n, a := range batch {
		s := scope{subjects[n], routeOf(a.GetLabels()), environmentOf(a.GetLabels())}
		if byScope[s] == nil && len(byScope) >= maxScopes {
			s = scope{}
		}

		if byScope[s] == nil {
			req := facts.Request{
				Start: startOf(a, d.Store.View(tenant.FromContext(ctx))), End: settleTime(a), Limit: maxFacts,
				Scope: diff.Scope{Services: facts.ListOf(s.service), Routes: facts.ListOf(s.route), Environment: s.environment},
			}
			if req.End.After(now) {
				req.End = now
			}

			byScope[s] = d.Facts.Nearest(ctx, req)
		}

		a.Difference = byScope[s]
	}
}

// startOf returns the start of the period of an alert. That is the start of its incident, if this began shortly before.
func startOf(a *diagnosisv1.Alert, view store.View) time.Time {
	focus := a.GetFocusTime().AsTime()
	id := MatchIncident(view, a)

	for _, e := range view.Entries {
		if start := e.Fault.Start.UTC(); e.ID == id && start.Before(focus) && focus.Sub(start) <= 2*maxIncidentGap {
			return start
		}
	}

	return focus.Add(-leadTime)
}

// concerns reports whether an incident affects the entity and the route of an alert.
func concerns(e store.Entry, a *diagnosisv1.Alert) bool {
	service, route, environment := a.GetServiceId(), routeOf(a.GetLabels()), environmentOf(a.GetLabels())
	hasOtherRoute := false

	for _, op := range e.Operations {
		own := entity.ParseService(op.GetServiceId()).Environment
		inEnvironment := environment == "" || own == "" || own == environment
		mayBeSubject := op.GetServiceId() == service || service == "" && inEnvironment
		if route == "" || !mayBeSubject {
			continue
		}

		name := op.GetOperation()
		if name == route || strings.HasSuffix(name, " "+route) {
			return true
		}

		hasOtherRoute = hasOtherRoute || strings.Contains(name, "/")
	}

	// An incident lists only entry operations, so the routes of a backend are unknown.
	return !hasOtherRoute && slices.Contains(e.Services, service)
}
