package consensus

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// checkTimeout bounds the linearizability check of one register, which usually takes milliseconds.
const checkTimeout = 20 * time.Second

// history records client operations by register. It is safe for concurrent use.
type history struct {
	began time.Time

	mu        sync.Mutex // guards the fields below
	registers map[string]*register
	counts    counts
}

// register is a value whose linearizability is checked independently.
type register struct {
	model      porcupine.Model
	operations []porcupine.Operation
}

type counts struct{ completed, indeterminate int }

func newHistory() *history { return &history{began: time.Now(), registers: map[string]*register{}} }

// now returns a monotonic timestamp for add.
func (h *history) now() int64 { return int64(time.Since(h.began)) }

// define sets the model of a register. The default is traceModel.
func (h *history) define(name string, model porcupine.Model) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.registers[name] = &register{model: model}
}

// add records an operation that started at call and ends now. An indeterminate operation may take
// effect at any later time.
func (h *history) add(name string, client int, call int64, input, output any) {
	h.mu.Lock()
	defer h.mu.Unlock()

	r := h.registers[name]
	if r == nil {
		r = &register{model: traceModel()}
		h.registers[name] = r
	}

	end := h.now()
	if _, open := output.(indeterminate); open {
		end = math.MaxInt64
		h.counts.indeterminate++
	} else {
		h.counts.completed++
	}

	r.operations = append(r.operations, porcupine.Operation{ClientId: client, Input: input, Call: call, Output: output, Return: end})
}

// check returns an error for each non-linearizable register and visualizes the first in dir.
func (h *history) check(dir string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(h.registers)) {
		r := h.registers[name]
		if len(errs) > maxViolations {
			break
		}
		if result := porcupine.CheckOperationsTimeout(r.model, effective(r.operations), checkTimeout); result != porcupine.Ok {
			errs = append(errs, fmt.Errorf("%s is not linearizable: %s over %d operations", name, result, len(r.operations)))
			if len(errs) == 1 {
				errs = append(errs, r.visualize(filepath.Join(dir, "history.html")))
			}
		}
	}
	return errors.Join(errs...)
}

// effective removes indeterminate operations whose effects were never observed, since each doubles
// the search space. This is sound because every run ends by reading all values. Drops are kept if
// an upgrade may have hidden them.
func effective(operations []porcupine.Operation) []porcupine.Operation {
	from, writers, upgraded := map[string]bool{}, map[string]bool{}, false
	for _, o := range operations {
		if in, ok := o.Input.(change); ok {
			from[in.from] = true
		}
		if observed, ok := o.Output.(decision); ok {
			writers[observed.writer] = true
			upgraded = upgraded || observed.upgraded
		}
	}
	return slices.DeleteFunc(slices.Clone(operations), func(o porcupine.Operation) bool {
		if _, open := o.Output.(indeterminate); !open {
			return false
		}

		switch in := o.Input.(type) {
		case change:
			return !from[in.to]
		case proposal:
			mayBeHidden := upgraded && in.drop
			mayHaveEffect := writers[in.writer] || mayBeHidden
			return in.writer == "" || !mayHaveEffect
		}
		return false
	})
}

func (r *register) visualize(path string) error {
	_, info := porcupine.CheckOperationsVerbose(r.model, effective(r.operations), checkTimeout)
	if err := porcupine.VisualizePath(r.model, info, path); err != nil {
		return fmt.Errorf("visualize history: %w", err)
	}
	return nil
}
