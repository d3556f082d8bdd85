package flush

import (
	"cmp"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// qualityCounter counts data quality by service. The zero value is ready for concurrent use.
type qualityCounter struct {
	mu        sync.Mutex // guards byService
	byService map[string]*assemblyv1.TraceQuality
}

// record counts the sampled traces of a round. Late fragments count as inconsistent, not
// incomplete.
func (q *qualityCounter) record(traces []*livetraces.Trace, outcomes []checkpoint.Outcome) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, t := range traces {
		if t.Quality == nil {
			continue
		}
		late := outcomes[i].Late()
		for _, name := range t.Quality.Services {
			if n := q.service(name); n != nil {
				n.Traces += uint64(model.BoolToInt(!late))
				n.Incomplete += uint64(model.BoolToInt(!late && !t.Quality.Complete))
				n.Inconsistent += uint64(model.BoolToInt(late || t.Quality.Conflicting))
			}
		}
	}
}

// service returns the counts of a service, or nil at the limit. The caller holds mu.
func (q *qualityCounter) service(name string) *assemblyv1.TraceQuality {
	n := q.byService[name]
	if n == nil && len(q.byService) < model.MaxQualityServices {
		if q.byService == nil {
			q.byService = map[string]*assemblyv1.TraceQuality{}
		}
		n = &assemblyv1.TraceQuality{Service: name}
		q.byService[name] = n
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
	slices.SortFunc(resp.Services, func(a, b *assemblyv1.TraceQuality) int { return cmp.Compare(a.GetService(), b.GetService()) })
	return resp
}
