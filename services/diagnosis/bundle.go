package diagnosis

import (
	"errors"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/api"
	"github.com/triflow/triflow/services/diagnosis/internal/bundle"
	"github.com/triflow/triflow/services/diagnosis/internal/grade"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// AnalyzeBundle returns the incidents of an exported bundle, latest first. The bundle of an incident
// gives only that incident. cfg.KnowledgeFiles extends the knowledge base of the bundle.
func AnalyzeBundle(cfg Config, data []byte) ([]*diagnosisv1.Incident, error) {
	b, err := bundle.Decode(data)
	if err != nil {
		return nil, err
	}

	return analyzeBundle(cfg, b)
}

// DiagnoseBundle returns the diagnosis of the incident of a bundle that matches a request.
func DiagnoseBundle(cfg Config, data []byte, req *diagnosisv1.DiagnoseRequest) (*diagnosisv1.DiagnoseResponse, error) {
	b, err := bundle.Decode(data)
	if err != nil {
		return nil, err
	}

	r, err := api.DiagnosisRange(req, b.Scene.Range.End)
	if err != nil {
		return nil, err
	}

	incidents, err := analyzeBundle(cfg, b)
	if err != nil {
		return nil, err
	}

	if out := report.SelectDiagnosis(incidents, r, req.GetService()); out != nil {
		return out, nil
	}

	return nil, errors.New("the bundle has no incident with a cause that matches the time range and the service")
}

func analyzeBundle(cfg Config, b *bundle.Bundle) (incidents []*diagnosisv1.Incident, err error) {
	files, _, err := cfg.readKnowledge()
	if err != nil {
		return nil, err
	}

	list, err := cfg.readRules()
	if err != nil {
		return nil, err
	}

	base, err := knowledge.Load(slices.Concat(b.Knowledge, files)...)
	if err != nil {
		return nil, fmt.Errorf("knowledge base of the bundle: %w", err)
	}

	b.Mask() // an earlier version may have exported it

	records, err := b.Diagnose(base)
	if err != nil {
		return nil, err
	}

	for _, record := range records {
		record.Grade = grade.Of(record, list)
		incidents = append(incidents, report.Graded(record))
	}

	return incidents, nil
}
