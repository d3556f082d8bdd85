package evidenceapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

// These limits make the cost of a snapshot depend on the extent of a fault instead of that of a tenant.
const (
	// A tenant with more than maxStreams OTLP streams gets all those of the affected services and their
	// neighbors, and maxOtherStreams of other services with anomalies.
	maxStreams, maxOtherStreams = 5000, 500
	// maxSubjects is the number of resources, instances, operations, edges or log templates that are read.
	maxSubjects = 2000
	// Up to maxAnomalousServices are selected from the latest maxAnomalies of the range.
	maxAnomalousServices, maxAnomalies = 10, 200
	// The streams of the strongest maxAnomalousMetrics are read before the others of their services.
	maxAnomalousMetrics = 20
)

// focus is the part of a large tenant that is read in detail.
type focus struct {
	// services is in order of priority: the affected services, their neighbors, and other services
	// with anomalies. A service is affected if it was requested or its spans show an anomaly.
	services []string
	// affected and near are the numbers of affected services without and with their neighbors.
	affected, near int
	// anomalies has the strongest anomalies in the range.
	anomalies []*anomalyv1.Anomaly
}

func (r *reader) findFocus(ctx context.Context) (focus, error) {
	anomalies, _, err := r.anomalies.List(tenant.FromContext(ctx), "", maxAnomalies, func(a *anomalyv1.Anomaly) bool {
		ended := a.GetEndTime() != nil && a.GetEndTime().AsTime().UnixMilli() <= r.in.GetRange().GetStart()
		return !ended && a.GetStartTime().AsTime().UnixMilli() <= r.end
	})
	slices.SortStableFunc(anomalies, func(a, b *anomalyv1.Anomaly) int { return cmp.Compare(b.GetScore(), a.GetScore()) })
	f := focus{services: slices.Clone(r.in.GetServices()), anomalies: anomalies[:min(len(anomalies), maxAnomalousMetrics)]}
	addAnomalous := func(fromSpans bool) {
		limit := len(f.services) + maxAnomalousServices
		for _, a := range anomalies {
			if name := a.GetSeries().GetName(); len(f.services) < limit && fromSpans == (derive.IsReserved(name) && name != derive.LogRate) {
				f.add(a.GetServiceId())
			}
		}
	}
	addAnomalous(true)

	f.affected = len(f.services)
	if err == nil && f.affected > 0 {
		err = r.store.ViewDerived(ctx, metricstore.Selector(spanseries.EdgeClient), func(edges []metricstore.DerivedSeries) error {
			f.addNeighbors(edges)
			return nil
		})
	}

	f.near = len(f.services)
	addAnomalous(false)
	return f, err
}

func (f *focus) add(service string) {
	if !slices.Contains(f.services, service) {
		f.services = append(f.services, service)
	}
}

func (f *focus) addNeighbors(edges []metricstore.DerivedSeries) {
	for _, e := range edges {
		client, server := e.Labels.Get(spanseries.Client), e.Labels.Get(spanseries.Server)
		if affected := f.services[:f.affected]; slices.Contains(affected, client) || slices.Contains(affected, server) {
			f.add(server)
			f.add(client)
		}
	}
}

// restrict records in the response that only the selected services and anomalies were read.
func (r *reader) restrict(what string, limit int, selected []string) {
	r.out.Selection = xxhash.Sum64(fmt.Append(nil, r.out.GetSelection(), what, slices.Sorted(slices.Values(selected))))
	r.out.Warnings = append(r.out.Warnings,
		fmt.Sprintf("The tenant has more than %d %s. They were read only for services that were requested or have anomalies, and for their neighbors.", limit, what))
}

// limitDetail removes the groups outside the focus if more than maxSubjects are active in the range.
// Items series are merged by service instead, because they show which times have data.
func (r *reader) limitDetail(ctx context.Context, f *family, groups map[subject][]metricstore.DerivedSeries) error {
	if f.detail == "" || len(groups) <= maxSubjects {
		return nil
	}

	increased := func(s metricstore.DerivedSeries) bool { return s.Increased(r.in.GetRange().GetStart(), r.end) }
	active := 0
	for _, group := range groups {
		if active <= maxSubjects && slices.ContainsFunc(group, increased) {
			active++
		}
	}
	if active <= maxSubjects {
		return nil
	}

	focus, err := r.focus()
	services := focus.services
	merged := map[subject][]metricstore.DerivedSeries{}

	for s, group := range groups {
		if slices.Contains(services, s.resource.id) || slices.Contains(services, s.peer.id) {
			continue
		}
		if delete(groups, s); f.rate == evidence.Items {
			service := subject{resource: resource{id: s.resource.id, kind: s.resource.kind}}
			merged[service] = append(merged[service], group...)
		}
	}
	maps.Copy(groups, merged)
	r.restrict(f.detail, maxSubjects, services)
	return err
}

// streamQuery selects all streams of a small tenant, and otherwise those of the focus.
func (r *reader) streamQuery(ctx context.Context) (metricstore.StreamQuery, error) {
	q := metricstore.StreamQuery{Start: r.start, End: r.end, Limit: maxStreams}
	active := r.monitor.Streams(tenant.FromContext(ctx))
	if len(active) <= maxStreams {
		return q, nil
	}

	focus, err := r.focus()
	q.Matchers = [][]*labels.Matcher{}
	q.Limit = maxOtherStreams
	for _, s := range active {
		if slices.Contains(focus.services[:focus.near], s.Resource.Value().ServiceID) {
			q.Limit++
		}
	}

	selected := slices.Clone(focus.services)
	for _, a := range focus.anomalies {
		q.Matchers = append(q.Matchers, r.anomalyMatchers(ctx, a)...)
		selected = append(selected, a.GetId())
	}

	q.Matchers = append(q.Matchers, resourceMatchers(active, focus.services[:focus.near])...)

	// A bad state need not have an anomaly, so its metrics are read for all services. They precede the
	// other services with anomalies, one of which could fill the limit.
	if names := r.in.GetStateMetrics(); len(names) > 0 {
		for _, name := range names {
			q.Matchers = append(q.Matchers, r.store.MetricMatchers(ctx, "", []string{name}, nil)...)
		}

		q.Limit += maxStreams
		selected = append(selected, names...)
	}

	q.Matchers = append(q.Matchers, resourceMatchers(active, focus.services[focus.near:])...)
	r.restrict("metric series", maxStreams, selected)
	return q, err
}

// anomalyMatchers selects the stream of an anomaly on all instances of its service.
func (r *reader) anomalyMatchers(ctx context.Context, a *anomalyv1.Anomaly) [][]*labels.Matcher {
	name := a.GetSeries().GetName()
	names := []string{name, strings.TrimSuffix(name, path.Ext(name))} // the series of histograms have a suffix
	return r.store.MetricMatchers(ctx, entity.ServiceName(a.GetServiceId()), names, a.GetSeries().GetLabels())
}

// resourceMatchers selects the resources of the services, in the order of the services.
func resourceMatchers(active []monitor.ActiveStream, services []string) [][]*labels.Matcher {
	byService, seen := make([][][]*labels.Matcher, len(services)), map[uint64]bool{}
	for _, s := range active {
		i := slices.Index(services, s.Resource.Value().ServiceID)
		if i < 0 {
			continue
		}
		if id, _ := s.ResourceID(); !seen[id] {
			seen[id] = true
			byService[i] = append(byService[i], metricstore.ResourceMatchers(id, s.ResourceAttributes())...)
		}
	}
	return slices.Concat(byService...)
}
