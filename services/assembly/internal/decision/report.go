package decision

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// ReportInterval is how often traffic is reported to the sampling service.
	ReportInterval = 5 * time.Second
	// maxRoots bounds the root operations in a report. Further operations are omitted.
	maxRoots = 10_000
)

// trafficReport accumulates the evaluated traffic for adaptive sampling.
type trafficReport struct {
	started  time.Time // distinguishes this sequence from that of an earlier process
	since    time.Time
	sequence uint64
	roots    map[string]*samplingv1.RootTraffic // keyed by service, U+001F and operation
	key      []byte
	// unacked is resent unchanged, so that the receiver can deduplicate it.
	unacked *samplingv1.ReportTrafficRequest
}

// observe counts the traces that p just evaluated, by root operation.
func (r *trafficReport) observe(p *proposer) {
	for i := range p.spans {
		c := &p.spans[i]
		if c.root < 0 {
			continue
		}

		root := &c.Entries[c.root]
		service, operation := c.Service(c.root), c.Parts[root.Part].Batch.View.BytesOf(root.Name)
		r.key = append(append(append(r.key[:0], service...), 0x1f), operation...)
		t := r.roots[string(r.key)]
		if t == nil {
			if len(r.roots) >= maxRoots {
				continue
			}

			t = &samplingv1.RootTraffic{Service: service, Operation: string(operation)}
			r.roots[string(r.key)] = t
		}
		t.Traces++
		t.Adjusted += p.traces[i].Incoming.AdjustedCount()
	}
}

func (r *trafficReport) due(now time.Time) bool {
	return r.unacked != nil || now.Sub(r.since) >= ReportInterval
}

// send submits a report that is due.
func (r *trafficReport) send(ctx context.Context, now time.Time, node string, p *proposer) error {
	if r.unacked == nil {
		r.sequence++
		m := &samplingv1.ReportTrafficRequest{
			Node: node, Sequence: r.sequence, StartNanos: r.started.UnixNano(), Period: durationpb.New(now.Sub(r.since)),
			Keys: p.memory.Traffic(), Shadow: p.shadow.drain(), Epoch: p.epoch,
		}
		for _, t := range r.roots {
			m.Roots = append(m.Roots, t)
		}
		clear(r.roots)
		r.since, r.unacked = now, m
	}

	resp, err := p.sampling.ReportTraffic(ctx, r.unacked)
	if code := status.Code(err); code == codes.InvalidArgument || code == codes.ResourceExhausted {
		r.unacked = nil // a retry would be rejected too
	}
	if err != nil {
		return err
	}

	r.unacked, p.memory.Share = nil, resp.GetBudgetFraction()
	p.outdated = p.outdated || resp.GetEpoch() != p.epoch
	return nil
}
