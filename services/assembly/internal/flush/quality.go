package flush

import (
	"cmp"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// qualityCounter counts data quality by service. The zero value is ready for concurrent use.
type qualityCounter struct {
	mu        sync.Mutex // guards byService
	byService map[string]*assemblyv1.TraceQuality
}

// record counts a sampled trace. A late fragment counts as inconsistent, not incomplete.
func (q *qualityCounter) record(t *model.TraceQuality, o *checkpoint.Outcome) {
	q.mu.Lock()
	defer q.mu.Unlock()

	late := o.Late()
	for _, service := range t.Services {
		if n := q.service(service); n != nil {
			n.Traces += uint64(model.BoolToInt(!late))
			n.Incomplete += uint64(model.BoolToInt(!late && !t.Complete))
			n.Inconsistent += uint64(model.BoolToInt(late || t.Conflicting))
		}
	}
}

// service returns the counts of a service, or nil at the limit. The caller holds mu.
func (q *qualityCounter) service(serviceID string) *assemblyv1.TraceQuality {
	n := q.byService[serviceID]
	if n == nil && len(q.byService) < model.MaxQualityServices {
		if q.byService == nil {
			q.byService = map[string]*assemblyv1.TraceQuality{}
		}

		n = &assemblyv1.TraceQuality{ServiceId: serviceID}
		q.byService[serviceID] = n
	}
	return n
}

// list returns a copy of the counts, sorted by service.
func (q *qualityCounter) list() *assemblyv1.ListQualityResponse {
	q.mu.Lock()
	defer q.mu.Unlock()

	resp := &assemblyv1.ListQualityResponse{}
	for _, n := range q.byService {
		resp.Services = append(resp.Services, proto.CloneOf(n))
	}
	slices.SortFunc(resp.Services, func(a, b *assemblyv1.TraceQuality) int { return cmp.Compare(a.GetServiceId(), b.GetServiceId()) })
	return resp
}
