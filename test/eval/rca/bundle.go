package rca

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"fmt"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
)

// Bundle is the part of an evidence bundle from which its explanation can be repeated.
type Bundle struct {
	Scene *evidence.Snapshot
	// Arguments is nil if the incident has not been explained.
	Arguments *explain.Arguments
}

// DecodeBundle decodes a bundle of the current format.
func DecodeBundle(data []byte) (*Bundle, error) {
	scene, err := evidence.Read(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}

	b := &Bundle{Scene: scene}

	var parameters struct{ Arguments []byte }
	if err := json.Unmarshal(scene.Parameters, &parameters); err != nil || len(parameters.Arguments) == 0 {
		return b, err
	}

	if err := gob.NewDecoder(bytes.NewReader(parameters.Arguments)).Decode(&b.Arguments); err != nil {
		return nil, fmt.Errorf("arguments of the bundle: %w", err)
	}

	return b, nil
}
