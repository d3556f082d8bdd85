package diagnosis

import (
	"errors"

	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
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
	if b.HasRecords {
		return gradeBundle(cfg, b)
	}

	in, err := openBundle(cfg, data)
	if err != nil {
		return nil, err
	}

	if in.Rules, err = cfg.readRules(); err != nil {
		return nil, err
	}
	return in.Report()
}

// DiagnoseBundle is like the Diagnose RPC for the telemetry in a bundle.
func DiagnoseBundle(cfg Config, data []byte, req *diagnosisv1.DiagnoseRequest) (*diagnosisv1.DiagnoseResponse, error) {
	b, err := bundle.Decode(data)
	if err != nil {
		return nil, err
	}
	if b.HasRecords {
		return selectFromBundle(cfg, b, req)
	}

	in, err := openBundle(cfg, data)
	if err != nil {
		return nil, err
	}

	r, err := api.DiagnosisRange(req, in.Snapshot.Range.End)
	if err != nil {
		return nil, err
	}
	return in.Diagnose(r, req.GetService())
}

// ReadSnapshot returns the snapshot in a bundle. Its metrics have the meanings that the bundle's
// knowledge base gives them.
func ReadSnapshot(data []byte) (*evidence.Snapshot, error) {
	in, err := openBundle(Config{}, data)
	return in.Snapshot, err
}

func openBundle(cfg Config, data []byte) (analysis.Input, error) {
	files, _, err := cfg.readKnowledge()
	if err != nil {
		return analysis.Input{}, err
	}

	in, err := analysis.Decode(data)
	if err != nil {
		return in, err
	}

	in = in.Masked() // an earlier version may have exported it
	in.Knowledge = append(in.Knowledge, files...)
	model, err := in.Model()
	if err != nil {
		return in, err
	}

	for i := range in.Snapshot.Series {
		if s := &in.Snapshot.Series[i]; s.Signal == "" {
			s.Meaning = s.Resolve(model.Knowledge.Metrics)
		}
	}
	return in, nil
}

// gradeBundle returns the incidents of a bundle, to which it applies the rules of cfg.
func gradeBundle(cfg Config, b bundle.Bundle) (incidents []*diagnosisv1.Incident, err error) {
	list, err := cfg.readRules()
	if err != nil {
		return nil, err
	}

	for _, record := range b.Records {
		record.Grade = grade.Of(record, list)
		incidents = append(incidents, report.Graded(record))
	}

	return incidents, nil
}

// selectFromBundle returns the diagnosis of the incident of a bundle that matches a request.
func selectFromBundle(cfg Config, b bundle.Bundle, req *diagnosisv1.DiagnoseRequest) (*diagnosisv1.DiagnoseResponse, error) {
	r, err := api.DiagnosisRange(req, b.Scene.Range.End)
	if err != nil {
		return nil, err
	}

	incidents, err := gradeBundle(cfg, b)
	if err != nil {
		return nil, err
	}

	if out := report.SelectDiagnosis(incidents, r, req.GetService()); out != nil {
		return out, nil
	}

	return nil, errors.New("the bundle has no incident with a cause that matches the time range and the service")
}
