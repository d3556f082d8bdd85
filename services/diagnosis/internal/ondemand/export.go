package ondemand

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/bundle"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

// exportedTraces is the number of traces in the bundle of a time range.
const exportedTraces = 200

// ExportRange returns a bundle with the incidents and changes of a range, and a sample of its traces.
func (a *Analyzer) ExportRange(ctx context.Context, r evidence.Range) ([]byte, error) {
	records, err := a.recordsIn(ctx, r)
	if err != nil {
		return nil, err
	}

	s, err := a.deps.Explainer.Scene(ctx, r)

	switch status.Code(err) {
	case codes.OK:
	case codes.NotFound, codes.InvalidArgument:
		s = &evidence.Snapshot{Range: r, Complete: r.End}
	default:
		return nil, status.Convert(err).Err()
	}

	if r.Duration() > 0 {
		req := &evidencev1.SampleTracesRequest{Range: &evidencev1.Range{Start: int64(r.Start), End: int64(r.End)}, Limit: exportedTraces}

		out, err := a.deps.Traces.SampleTraces(ctx, req)
		if err != nil {
			return nil, status.Convert(err).Err()
		}

		scene.AddTraces(s, out.GetTraces(), func(id, _ string) string { return id })
	}

	return export(&bundle.Bundle{Scene: s, Records: records})
}

// ExportIncident returns the bundle of an incident, given its stored bundle.
func (*Analyzer) ExportIncident(record *diagnosisv1.IncidentRecord, stored []byte) ([]byte, error) {
	b, err := bundle.Decode(stored)
	if err != nil {
		return nil, fmt.Errorf("stored bundle of incident %s is corrupt; export its time range instead: %w", record.GetIncident().GetId(), err)
	}

	b.Records = []*diagnosisv1.IncidentRecord{record}

	return export(b)
}

func export(b *bundle.Bundle) ([]byte, error) {
	b.Mask()
	return b.Encode()
}
