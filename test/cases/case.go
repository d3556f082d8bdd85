package cases

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// scenario is a decoded case file.
type scenario struct {
	ID          string          `json:"id"`
	Source      json.RawMessage `json:"source"`
	Signal      string          `json:"signal"`
	Transport   string          `json:"transport"`
	SpecValid   *bool           `json:"spec_valid"`
	Description string          `json:"description"`
	Input       input           `json:"input"`
	Expect      expect          `json:"expect"`
}

// input is either a single request or a list of steps.
type input struct {
	OTLPJSON json.RawMessage   `json:"otlp_json"`
	Raw      []byte            `json:"raw_base64"`
	Method   string            `json:"method"`
	Path     string            `json:"path"`
	Headers  map[string]string `json:"headers"`
	Steps    []step            `json:"steps"`
}

type step struct {
	Do       string            `json:"do"`
	Method   string            `json:"method"`
	Path     string            `json:"path"`
	Headers  map[string]string `json:"headers"`
	JSON     json.RawMessage   `json:"json"`
	Body     []byte            `json:"body_base64"`
	Times    int               `json:"times"`
	Parallel int               `json:"parallel"`
	OfStep   int               `json:"of_step"`
	Seconds  float64           `json:"s"`
}

// expect describes the correct behavior.
type expect struct {
	Preferred  outcome   `json:"preferred"`
	Tolerated  []outcome `json:"tolerated"`
	Checks     []outcome `json:"checks"`
	Forbidden  []string  `json:"forbidden"`
	Invariants []string  `json:"invariants"`
	Notes      string    `json:"notes"`
}

// outcome maps keys of responseChecks and queryChecks to expected values. All must hold.
type outcome map[string]any

// load reads a case and shifts its timestamps. For a non-OTLP case it sets only Signal.
func load(path string, shift time.Duration) (*scenario, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read case: %w", err)
	}

	decoder := json.NewDecoder(bytes.NewReader(shiftJSON(text, shift)))
	decoder.DisallowUnknownFields()
	decoder.UseNumber()
	var head struct{ Signal string }
	if err := json.Unmarshal(text, &head); err != nil {
		return nil, fmt.Errorf("case %s: %w", filepath.Base(path), err)
	}
	if c := (&scenario{Signal: head.Signal}); !c.isOTLP() {
		return c, nil // the remaining fields have a different schema
	}
	var c scenario
	if err := decoder.Decode(&c); err != nil {
		return nil, fmt.Errorf("case %s: %w", filepath.Base(path), err)
	}
	if name := strings.TrimSuffix(filepath.Base(path), ".json"); c.ID != name {
		return nil, fmt.Errorf("case %s: id must match the file name, got %q", name, c.ID)
	}

	c.Input.Raw = shiftProto(c.Input.Raw, shift)
	for i := range c.Input.Steps {
		c.Input.Steps[i].Body = shiftProto(c.Input.Steps[i].Body, shift)
	}
	return &c, nil
}

func (s *scenario) isOTLP() bool {
	switch s.Signal {
	case "traces", "metrics", "logs":
		return true
	}
	return false
}

// steps returns the input as a list of steps.
func (s *scenario) steps() []step {
	if s.Input.Steps != nil {
		return s.Input.Steps
	}

	entry := step{Do: "send_http", Method: s.Input.Method, Path: s.Input.Path, Headers: s.Input.Headers, JSON: s.Input.OTLPJSON, Body: s.Input.Raw}
	if s.Transport == "grpc" {
		entry.Do = "send_grpc"
	}
	if s.Input.OTLPJSON != nil {
		entry.Headers = map[string]string{"Content-Type": "application/json"}
	}
	return []step{entry}
}
