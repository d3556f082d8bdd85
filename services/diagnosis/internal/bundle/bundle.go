// Package bundle encodes incidents with their evidence in one file, which can be read without a server.
package bundle

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// Bundle is the content of a bundle.
type Bundle struct {
	// Scene has the entities, changes and sampled traces.
	Scene *evidence.Snapshot
	// Records has the incidents, latest first. Only the fields to which rules apply are encoded.
	Records []*diagnosisv1.IncidentRecord
	// Knowledge has the files of the server that has made the bundle.
	Knowledge []knowledge.File
	// Arguments is the input of the latest explanation in the bundle of an incident. It may be nil.
	Arguments *explain.Arguments

	// earlier is set for a bundle of format 9 or earlier, which has telemetry instead of records.
	earlier *earlierParameters
}

// parameters is the JSON form of evidence.Snapshot.Parameters.
type parameters struct {
	// Records is nil up to format 9.
	Records   [][]byte         `json:"records"`
	Knowledge []knowledge.File `json:"knowledge,omitempty"`
	// Arguments is absent from the bundles that have a gob stream of alerts under the key "arguments" instead. These lack the
	// charges, so their incidents keep the recorded causes.
	Arguments *explain.Arguments `json:"explanation,omitempty"`

	earlierParameters
}

// Encode returns the file of a bundle.
func (b *Bundle) Encode() (_ []byte, err error) {
	p := parameters{Records: [][]byte{}, Knowledge: b.Knowledge, Arguments: b.Arguments}

	for _, r := range b.Records {
		encoded, err := proto.Marshal(&diagnosisv1.IncidentRecord{Incident: r.GetIncident(), Operations: r.GetOperations(), Resources: r.GetResources()})
		if err != nil {
			return nil, fmt.Errorf("encode incident %s: %w", r.GetIncident().GetId(), err)
		}

		p.Records = append(p.Records, encoded)
	}

	s := *b.Scene
	if s.Parameters, err = json.Marshal(p); err != nil {
		return nil, fmt.Errorf("encode parameters: %w", err)
	}

	var file bytes.Buffer
	err = evidence.Write(&file, &s)

	return file.Bytes(), err
}

// Decode reverses Encode. It also reads the bundles of all earlier formats.
func Decode(data []byte) (*Bundle, error) {
	scene, err := evidence.Read(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}

	b := &Bundle{Scene: scene}
	if err := b.decodeParameters(); err != nil {
		return nil, fmt.Errorf("bundle is invalid: %w", err)
	}

	return b, nil
}

func (b *Bundle) decodeParameters() error {
	var p parameters

	if len(b.Scene.Parameters) > 0 {
		if err := json.Unmarshal(b.Scene.Parameters, &p); err != nil {
			return fmt.Errorf("parameters: %w", err)
		}
	}

	b.Knowledge = p.Knowledge

	if p.Records == nil {
		b.earlier = &p.earlierParameters
		return b.earlier.validate()
	}

	for _, encoded := range p.Records {
		record := new(diagnosisv1.IncidentRecord)
		if err := proto.Unmarshal(encoded, record); err != nil {
			return fmt.Errorf("incident: %w", err)
		}
		if record.GetIncident() == nil {
			return errors.New("an incident is empty")
		}

		b.Records = append(b.Records, record)
	}

	if b.Arguments = p.Arguments; b.Arguments == nil {
		return nil
	}

	return b.Arguments.Validate()
}

// Diagnose returns the incidents of a bundle, latest first. It ranks the causes of the bundle of an incident again, with a
// knowledge base that should include b.Knowledge. It modifies b.Records.
func (b *Bundle) Diagnose(base *knowledge.Base) ([]*diagnosisv1.IncidentRecord, error) {
	if b.earlier != nil {
		return b.earlier.diagnose(b.Scene, base)
	}

	if a := b.Arguments; a != nil && len(b.Records) == 1 {
		d := explain.Explain(a.Story, &a.Comparison, b.Scene, cause.Model{Knowledge: base, Examples: a.Examples, Outcomes: a.Outcomes})

		if len(d.Causes) > 0 {
			report.SetDiagnosis(b.Records[0], b.Scene, d)
		}
	}

	return b.Records, nil
}
