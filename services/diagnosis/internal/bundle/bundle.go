// Package bundle encodes incidents with their evidence in one file, which can be read without a server.
package bundle

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Bundle is the content of a bundle.
type Bundle struct {
	// Scene has the entities, changes and sampled traces.
	Scene *evidence.Snapshot
	// Records has the incidents, latest first. Its elements have only the fields to which rules apply.
	Records []*diagnosisv1.IncidentRecord
	// HasRecords is false for the bundle of an earlier version, which has only telemetry.
	HasRecords bool
}

// parameters is the form of evidence.Snapshot.Parameters.
type parameters struct {
	// Records is not nil.
	Records [][]byte `json:"records"`
}

// Encode returns the bundle of a scene and some incidents.
func Encode(scene *evidence.Snapshot, records ...*diagnosisv1.IncidentRecord) (_ []byte, err error) {
	p := parameters{Records: [][]byte{}}

	for _, r := range records {
		encoded, err := proto.Marshal(&diagnosisv1.IncidentRecord{Incident: r.GetIncident(), Operations: r.GetOperations(), Resources: r.GetResources()})
		if err != nil {
			return nil, fmt.Errorf("encode incident %s: %w", r.GetIncident().GetId(), err)
		}

		p.Records = append(p.Records, encoded)
	}

	s := *scene
	if s.Parameters, err = json.Marshal(p); err != nil {
		return nil, fmt.Errorf("encode parameters: %w", err)
	}

	var b bytes.Buffer
	err = evidence.Write(&b, &s)

	return b.Bytes(), err
}

// Decode reverses Encode.
func Decode(data []byte) (b Bundle, err error) {
	if b.Scene, err = evidence.Read(bytes.NewReader(data)); err != nil || len(b.Scene.Parameters) == 0 {
		return b, err
	}

	var p parameters
	if err := json.Unmarshal(b.Scene.Parameters, &p); err != nil {
		return b, fmt.Errorf("bundle is invalid: parameters: %w", err)
	}

	b.HasRecords = p.Records != nil

	for _, encoded := range p.Records {
		record := new(diagnosisv1.IncidentRecord)
		if err := proto.Unmarshal(encoded, record); err != nil {
			return b, fmt.Errorf("bundle is invalid: incident: %w", err)
		}
		if record.GetIncident() == nil {
			return b, errors.New("bundle is invalid: an incident is empty")
		}

		b.Records = append(b.Records, record)
	}

	return b, nil
}
