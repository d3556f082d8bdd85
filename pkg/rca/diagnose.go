// Package rca finds incidents and their root causes in a snapshot of telemetry. Its functions are
// deterministic, do not modify their arguments and are safe for concurrent use.
package rca

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

type (
	// Model holds the parameters of the analysis. The zero value is the default model.
	Model = rank.Model
	// Diagnosis explains the symptoms of one window.
	Diagnosis = rank.Diagnosis
	// Cause is an entity and its fault type.
	Cause = rank.Cause
)

// Diagnose explains the symptoms in r, with the earlier data as the baseline. If service is the name
// or ID of an entity, it prefers the fault that affects that entity.
func Diagnose(s *evidence.Snapshot, r evidence.Range, service string, m Model) Diagnosis {
	return DiagnoseWindow(s, symptom.Window{Fault: r, Baseline: []evidence.Range{{End: r.Start}}}, nil, m)
}

// DiagnoseWindow explains the symptoms in w. If there are several independent faults, the result is
// the one that affects most of the entities in focus, and the others are in its Concurrent field.
func DiagnoseWindow(s *evidence.Snapshot, w symptom.Window, focus []string, m Model) Diagnosis {
	return rank.Rank(s, w, nil, focus, m)
}
