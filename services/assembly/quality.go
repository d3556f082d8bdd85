package assembly

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// MaxQualityServices bounds the services with data quality counts. Further services are ignored.
const maxQualities = 1000

// TraceQuality describes the data quality of one trace.
type glance struct {
	services             []string
	whole, contradictory bool
}

// qualityCounter counts data quality by service. The zero value is ready for concurrent use.
type qualities struct {
	mu sync.Mutex // guards byService
	of map[string]*assemblyv1.TraceQuality
}

// record counts the sampled traces of a round. Late fragments count as inconsistent, not
// incomplete.
func (q *qualities) note(traces []*trace, outcomes []outcome) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, t := range traces {
		if t.glance == nil {
			continue
		}
		late := outcomes[i].late()
		for _, name := range t.glance.services {
			if n := q.service(name); n != nil {
				n.Traces += uint64(flag(!late))
				n.Incomplete += uint64(flag(!late && !t.glance.whole))
				n.Inconsistent += uint64(flag(late || t.glance.contradictory))
			}
		}
	}
}

// service returns the counts of a service, or nil at the limit. The caller holds mu.
func (q *qualities) service(name string) *assemblyv1.TraceQuality {
	n := q.of[name]
	if n == nil && len(q.of) < maxQualities {
		if q.of == nil {
			q.of = map[string]*assemblyv1.TraceQuality{}
		}
		n = &assemblyv1.TraceQuality{Service: name}
		q.of[name] = n
	}
	return n
}

func (v *server) ListQuality(ctx context.Context, _ *assemblyv1.ListQualityRequest) (*assemblyv1.ListQualityResponse, error) {
	_, quality, err := v.querier.counts(ctx)
	if err != nil {
		return nil, failure(err)
	}
	return quality, nil
}

// list returns a copy of the counts, sorted by service.
func (q *qualities) list() *assemblyv1.ListQualityResponse {
	q.mu.Lock()
	defer q.mu.Unlock()
	resp := &assemblyv1.ListQualityResponse{}
	for _, n := range q.of {
		resp.Services = append(resp.Services, proto.CloneOf(n))
	}
	slices.SortFunc(resp.Services, func(a, b *assemblyv1.TraceQuality) int { return cmp.Compare(a.GetService(), b.GetService()) })
	return resp
}
