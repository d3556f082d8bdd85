package assembly

import (
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/occupancy"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// operationLoads returns the latency and concurrency of each operation.
func operationLoads(p *picture) (all []*assemblyv1.OperationLoad) {
	stays := make([]occupancy.Stay[flame.Frame], 0, len(p.entries))
	for i, s := range p.tree.Spans {
		if p.tree.Timed(int32(i)) {
			stays = append(stays, occupancy.Stay[flame.Frame]{Key: p.frame(int32(i)), Start: s.Start, End: s.End})
		}
	}
	for _, l := range occupancy.Of(stays) {
		all = append(all, &assemblyv1.OperationLoad{
			Service: l.Key.Service, Operation: l.Key.Operation, Spans: uint32(l.Count),
			P50: took(l.P50), P90: took(l.P90), P99: took(l.P99), Max: took(l.Max),
			Rate: l.Rate, MaxConcurrency: uint32(l.Most), MeanConcurrency: l.Mean, Utilisation: l.Busy,
		})
	}
	return all
}

// serviceLoads returns the request latency and concurrency of each service.
func serviceLoads(p *picture) (all []*assemblyv1.ServiceLoad) {
	p.work.Measure(p.tree)
	var stays []occupancy.Stay[string]
	for _, r := range p.work.Requests {
		if s := &p.tree.Spans[r.Root]; p.tree.Timed(r.Root) {
			stays = append(stays, occupancy.Stay[string]{Key: p.Service(r.Root), Start: s.Start, End: s.End})
		}
	}
	for _, l := range occupancy.Within(p.tree.Start, p.tree.End, stays) {
		all = append(all, &assemblyv1.ServiceLoad{
			Service: l.Key, Requests: uint32(l.Count),
			P50: took(l.P50), P90: took(l.P90), P99: took(l.P99), Max: took(l.Max),
			Rate: l.Rate, MaxConcurrency: uint32(l.Most), MeanConcurrency: l.Mean, Utilisation: l.Busy,
		})
	}
	return all
}

func took(ns uint64) *durationpb.Duration { return durationpb.New(length(ns)) }
