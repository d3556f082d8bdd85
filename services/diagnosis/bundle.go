package diagnosis

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/api"
)

// AnalyzeBundle returns the incidents of an exported bundle, latest first. The bundle of an incident
// gives only that incident. cfg.KnowledgeFiles extends the knowledge base of the bundle.
func AnalyzeBundle(cfg Config, bundle []byte) ([]*diagnosisv1.Incident, error) {
	in, err := openBundle(cfg, bundle)
	if err != nil {
		return nil, err
	}

	if in.Rules, err = cfg.readRules(); err != nil {
		return nil, err
	}
	return in.Report()
}

// DiagnoseBundle is like the Diagnose RPC for the telemetry in a bundle.
func DiagnoseBundle(cfg Config, bundle []byte, req *diagnosisv1.DiagnoseRequest) (*diagnosisv1.DiagnoseResponse, error) {
	in, err := openBundle(cfg, bundle)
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
func ReadSnapshot(bundle []byte) (*evidence.Snapshot, error) {
	in, err := openBundle(Config{}, bundle)
	return in.Snapshot, err
}

func openBundle(cfg Config, bundle []byte) (analysis.Input, error) {
	files, _, err := cfg.readKnowledge()
	if err != nil {
		return analysis.Input{}, err
	}

	in, err := analysis.Decode(bundle)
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
