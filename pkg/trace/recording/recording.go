// Package recording assembles traces from files, in any format that package otlpfile reads.
package recording

import (
	"bytes"
	"errors"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
)

// Recording holds the spans of one or more files.
type Recording struct {
	// Requests holds the valid spans.
	Requests []*otlp.Traces
	// Rejected describes the invalid spans.
	Rejected []otlp.Rejection
	// Warnings describes the damaged records that were skipped.
	Warnings []string
}

// Add parses the contents of a file, ignoring logs and metrics unless it has nothing else, which is an
// error. The spans are limited to otlpfile.MaxBytes as protobuf. On error, r is unchanged.
func (r *Recording) Add(b []byte) error {
	next := *r
	sizeBytes := 0
	hasOtherSignal := false

	warnings, err := otlpfile.NewReader(func(request otlpfile.Request) error {
		if request.Signal != otlp.SignalTraces {
			hasOtherSignal = true
			return nil
		}

		sizeBytes += len(request.Body)
		if sizeBytes > otlpfile.MaxBytes {
			return otlpfile.ErrTooLarge
		}

		view := new(otlp.Traces)
		next.Requests = append(next.Requests, view)
		next.Rejected = append(next.Rejected, request.Rejected...)
		return view.Scan(request.Body, otlp.LevelFraming)
	}).Read(bytes.NewReader(b))
	if err != nil {
		return err
	}
	if hasOtherSignal && len(next.Requests) == len(r.Requests) {
		return errors.New("no spans, only logs or metrics")
	}

	next.Warnings = append(next.Warnings, warnings...)
	*r = next
	return nil
}
