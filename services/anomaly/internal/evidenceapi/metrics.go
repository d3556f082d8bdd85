package evidenceapi

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// maxStreams is the number of OTLP streams that are read, not counting as many of state metrics.
const maxStreams = 5000

// reader holds the state of one call to ReadSeries.
type reader struct {
	*server
	in  *evidencev1.ReadSeriesRequest
	out *evidencev1.ReadSeriesResponse
}

func (r *reader) readMetrics(ctx context.Context) error {
	// A bad state need not have an anomaly, so other metrics must not displace the state metrics.
	hasMoreStates, err := r.readStreams(ctx, r.stateSelector(ctx))
	if err != nil {
		return err
	}

	hasMoreOthers, err := r.readStreams(ctx, r.streamSelector(ctx))
	if err != nil {
		return err
	}

	if hasMoreStates || hasMoreOthers {
		warning := fmt.Sprintf("Only %d metric series were read, beginning with those of the affected services and those with anomalies.", maxStreams)
		r.out.Warnings = append(r.out.Warnings, warning)
	}
	return nil
}

// readStreams adds up to maxStreams of the selected streams that the response does not have yet, and reports
// whether there are more. It then prefers the streams of the requested and the anomalous services.
func (r *reader) readStreams(ctx context.Context, s selector) (truncated bool, err error) {
	if len(s) == 0 {
		return false, nil
	}

	isRead := map[uint64]bool{}
	for _, series := range r.out.GetSeries() {
		isRead[series.GetId()] = true
	}

	q := metricstore.StreamQuery{Start: r.in.GetRange().GetStart(), End: r.in.GetRange().GetEnd(), Matchers: s, Limit: maxStreams}
	q.Keep = func(id uint64) bool { return !isRead[id] }
	q.OmitBuckets = q.End <= r.in.GetQuantilesAfter()
	q.OmitConstant = r.in.GetOmitConstant()

	streams, truncated, err := r.store.ReadStreams(ctx, q)
	if err != nil {
		return false, err
	}

	// A selector with priorities visits many streams several times, and most reads do not need it.
	if truncated {
		if q.Matchers, err = r.byPriority(ctx, s); err != nil {
			return false, err
		}
		if streams, _, err = r.store.ReadStreams(ctx, q); err != nil {
			return false, err
		}
	}

	for i := range streams {
		r.out.Series = append(r.out.Series, toSeries(&streams[i]))
	}
	return truncated, nil
}

// toSeries returns a message that shares the points of s.
func toSeries(s *metricstore.Stream) *evidencev1.Series {
	owner := *s.Resource
	if owner.Dependency == entity.Queue {
		owner = owner.WithTopic(s.Attributes["topic"])
	}

	return &evidencev1.Series{
		Id: s.ID, Resource: toResource(&owner), Name: s.Name, Unit: s.Unit, Attributes: s.Attributes, Rate: s.Rate,
		Times: s.Times, Values: s.Values, Counts: s.Counts,
	}
}

// toResource returns nil for a resource without a service.
func toResource(r *entity.Resource) *evidencev1.Resource {
	id := r.Service.ID()
	if id == "" {
		return nil
	}

	return &evidencev1.Resource{
		ServiceId: id, Instance: r.Instance, Host: r.Host, Hostname: r.Hostname, Pod: r.Pod, ContainerId: r.ContainerID,
		Process: r.Process, Target: r.Target,
	}
}
