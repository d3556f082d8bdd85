// Package recording writes telemetry as OTLP/JSON lines with their arrival times.
package recording

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// The files that a Writer creates.
const (
	// TelemetryFile has one export request per line.
	TelemetryFile = "telemetry.jsonl"
	// ArrivalsFile has the Unix time in milliseconds at which each request arrived.
	ArrivalsFile = "arrivals.txt"
)

// Writer writes one recording. It keeps each span ID in memory. It is safe for concurrent use.
type Writer struct {
	mu                  sync.Mutex // guards all fields
	telemetry, arrivals *os.File
	compactor           compactor
	inventory           Inventory
	// err is the first error of Add.
	err error
}

// Create starts a recording in an existing directory. The caller must call Close.
func Create(dir string) (*Writer, error) {
	telemetry, err := os.Create(filepath.Join(dir, TelemetryFile))
	if err != nil {
		return nil, err
	}

	arrivals, err := os.Create(filepath.Join(dir, ArrivalsFile))
	if err != nil {
		return nil, errors.Join(err, telemetry.Close())
	}

	w := &Writer{telemetry: telemetry, arrivals: arrivals, inventory: Inventory{}}
	w.compactor.traces = map[string]*traceNumbers{}
	return w, nil
}

// Add appends an export request that has just arrived. It modifies the request's timestamps and span IDs.
// Close returns any error.
func (w *Writer) Add(signal otlp.Signal, request proto.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.err = cmp.Or(w.err, w.write(signal, request, time.Now()))
}

func (w *Writer) write(signal otlp.Signal, request proto.Message, arrival time.Time) error {
	w.inventory.add(request, arrival)
	w.compactor.compact(request.ProtoReflect())

	body, err := proto.Marshal(request)
	if err != nil {
		return err
	}

	line, err := otlp.AppendJSON(nil, signal, body)
	if err != nil {
		return err
	}
	if _, err := w.telemetry.Write(append(line, '\n')); err != nil {
		return err
	}

	_, err = fmt.Fprintln(w.arrivals, arrival.UnixMilli())
	return err
}

// Close ends the recording and returns its inventory. It fails if a request could not be written.
func (w *Writer) Close() (Inventory, error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	return w.inventory, errors.Join(w.err, w.telemetry.Close(), w.arrivals.Close())
}
