package main

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"math"
	"os"
	"slices"
)

// page is one row of the table: the features at the first page for a fault.
type page struct {
	Application string `json:"application"`
	Fault       string `json:"fault"`
	// WithoutTraces is true if the spans were removed from the recording.
	WithoutTraces bool `json:"withoutTraces,omitzero"`
	// Truth lists the candidates that the label accepts. It is empty if the cause is no candidate.
	Truth []string `json:"truth"`
	// Candidates has the scores of each candidate by feature, without zeros.
	Candidates scores `json:"candidates"`
	// Corrected replaces Candidates after a user has corrected the cause of this fault once. It may be empty.
	Corrected scores `json:"corrected,omitempty"`
}

// scores is keyed by entity, and then by feature.
type scores map[string]map[string]float64

// rounded returns scores with three decimal places, so that the table is small and the same on every machine.
func rounded(all scores) scores {
	for _, byFeature := range all {
		for name, value := range byFeature {
			if byFeature[name] = round(value); byFeature[name] == 0 {
				delete(byFeature, name)
			}
		}
	}

	return all
}

func round(value float64) float64 { return math.Round(1000*value) / 1000 }

func readTable(path string) (pages []page, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	for line := range bytes.Lines(text) {
		var p page
		if err := json.Unmarshal(line, &p, json.RejectUnknownMembers(true)); err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", path, len(pages)+1, err)
		}

		pages = append(pages, p)
	}

	return pages, nil
}

func writeTable(path string, byRecording [][]page) error {
	var text []byte

	for _, p := range slices.Concat(byRecording...) {
		line, err := json.Marshal(p, json.Deterministic(true))
		if err != nil {
			return err
		}

		text = append(append(text, line...), '\n')
	}

	return os.WriteFile(path, text, 0o644)
}

func writeWeights(path string, weights map[string]float64) error {
	text, err := json.Marshal(weights, json.Deterministic(true), jsontext.WithIndent("  "))
	if err != nil {
		return err
	}

	return os.WriteFile(path, append(text, '\n'), 0o644)
}
