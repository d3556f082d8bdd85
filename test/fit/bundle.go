package main

import (
	"bytes"
	"encoding/json"
	"os"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
)

// bundle is the part of an evidence bundle from which its explanation can be repeated.
type bundle struct {
	Scene *evidence.Snapshot `json:"-"`
	// Arguments is nil if the incident has not been explained.
	Arguments *explain.Arguments `json:"explanation"`
}

// readBundle reads a bundle of the current format.
func readBundle(path string) (*bundle, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	scene, err := evidence.Read(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}

	b := &bundle{Scene: scene}

	return b, json.Unmarshal(scene.Parameters, b)
}
