// Package export implements the EvidenceService gRPC API.
package export

import (
	"bytes"
	"context"

	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rpc"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

// maxExports limits the snapshots that exports hold in memory. Further calls wait.
const maxExports = 2

// Collector is implemented by collect.Collector.
type Collector interface {
	Collect(context.Context, collect.Request) (*evidence.Snapshot, error)
	Extent(context.Context) (evidence.Range, error)
}

type server struct {
	diagnosisv1.UnimplementedEvidenceServiceServer
	collector Collector
	slots     chan struct{}
}

// NewServer returns an EvidenceService.
func NewServer(c Collector) diagnosisv1.EvidenceServiceServer {
	return &server{collector: c, slots: make(chan struct{}, maxExports)}
}

func (srv *server) ExportEvidence(ctx context.Context, in *diagnosisv1.ExportEvidenceRequest) (*diagnosisv1.ExportEvidenceResponse, error) {
	r, err := srv.parseRange(ctx, in)
	if err != nil {
		return nil, err
	}
	select {
	case srv.slots <- struct{}{}:
		defer func() { <-srv.slots }()
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	snapshot, err := srv.collector.Collect(ctx, collect.Request{Range: r, Fresh: true})
	if err != nil {
		return nil, status.Convert(err).Err()
	}
	var bundle bytes.Buffer
	if err := evidence.Write(&bundle, snapshot); err != nil {
		return nil, err
	}
	return &diagnosisv1.ExportEvidenceResponse{Bundle: bundle.Bytes()}, nil
}

func (srv *server) parseRange(ctx context.Context, in *diagnosisv1.ExportEvidenceRequest) (evidence.Range, error) {
	r, err := srv.collector.Extent(ctx)
	if err != nil {
		return r, status.Convert(err).Err()
	}
	var violations rpc.Violations
	start, end := in.GetStartTime(), in.GetEndTime()
	if start != nil {
		violations.Check("start_time", start.CheckValid())
		r.Start = evidence.TimeOf(start.AsTime())
		r.End = max(r.Start, r.End)
	}
	if end != nil {
		violations.Check("end_time", end.CheckValid())
		r.End = evidence.TimeOf(end.AsTime())
		r.Start = min(r.Start, r.End)
	}
	if start != nil && end != nil && !end.AsTime().After(start.AsTime()) {
		violations.Add("end_time", "must be after start_time")
	}
	return r, violations.Err()
}
