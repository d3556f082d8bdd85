package router

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/atomicfile"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// maxVersions limits the history. Records of an evicted version use the oldest remaining one.
const maxVersions = 32

// pipelineVersion holds the pipelines that apply to a signal from a WAL position onward.
type pipelineVersion struct {
	from   uint64
	config *config
	sets   map[string]*pipeline.Set // one per destination, for separate counters; may be empty
}

// versionHistory maps WAL positions to pipeline versions. All destinations must process a record
// with the same version, however far they lag: otherwise a record that one version routes to A and
// the next to B could reach neither. The history is persisted across restarts. It is safe for
// concurrent use.
type versionHistory struct {
	file  string // empty disables persistence
	walID uint64 // WAL that the positions refer to
	log   *slog.Logger
	// lost describes the restored versions that are unknown, or that no longer compile and still have
	// WAL records. The next version replaces them. It is guarded by the Router's mutex.
	lost *lostVersions

	mu       sync.Mutex         // guards the fields below
	reached  uint64             // highest position looked up
	versions []*pipelineVersion // ordered by position; not empty once routes are loaded
}

// lostVersions is a suffix of the history.
type lostVersions struct {
	from  uint64
	masks bool
}

// historyFile is the on-disk form of a versionHistory.
type historyFile struct {
	WALID    uint64         `json:"wal_id"`
	Versions []savedVersion `json:"versions"`
}

type savedVersion struct {
	From         uint64   `json:"from"`
	Destinations []string `json:"destinations"`
	Pipelines    string   `json:"pipelines"` // YAML, for all signals
	Enabled      bool     `json:"enabled"`   // whether this signal has a pipeline
	// Unknown marks the records that were accepted while no routes were loaded.
	Unknown bool `json:"unknown,omitempty"`
}

// restore loads the persisted history, which applies to WAL positions up to last. All
// destinations have passed released. If no routes are loaded, it records that later positions wait
// for them, so that another restart does not assign those to an earlier version.
func (h *versionHistory) restore(released, last uint64, signal otlp.Signal, lookup lookupFunc, loaded bool) {
	text, err := os.ReadFile(h.file)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	var file historyFile
	if err == nil {
		err = json.Unmarshal(text, &file)
	}
	if err == nil && file.WALID != h.walID {
		return // the WAL was replaced
	}
	if n := len(file.Versions); !loaded && n > 0 && !file.Versions[n-1].Unknown {
		file.Versions = append(file.Versions, savedVersion{From: last + 1, Unknown: true})
		h.write(file)
	}

	for i, saved := range file.Versions {
		end := last
		if i+1 < len(file.Versions) {
			end = file.Versions[i+1].From - 1
		}

		r := &config{pipelinesYAML: []byte(saved.Pipelines), names: saved.Destinations, lookup: lookup}
		r.hasPipelines[signal] = saved.Enabled
		e, compileErr := r.compile(signal)
		failsWhileNeeded := compileErr != nil && end > released
		isLost := saved.Unknown || failsWhileNeeded
		if h.lost == nil && isLost {
			err = compileErr
			h.lost = &lostVersions{from: saved.From}
		}

		switch {
		case h.lost != nil:
			h.lost.masks = h.lost.masks || r.masks(signal)
		case compileErr == nil:
			e.from = saved.From
			h.reached = last
			h.versions = append(h.versions, e)
		}
	}
	if err != nil {
		h.log.Warn("failed to restore pipeline history; existing WAL records use the current pipelines", "signal", signal.String(), "error", err)
	}
}

// save persists the history. mu must be held so that no record uses a version before it is on disk.
// It only runs when the pipelines change.
func (h *versionHistory) save() {
	if h.file == "" {
		return
	}

	file := historyFile{WALID: h.walID}
	for _, e := range h.versions {
		file.Versions = append(file.Versions, savedVersion{
			From: e.from, Destinations: e.config.names, Pipelines: string(e.config.pipelinesYAML), Enabled: len(e.sets) > 0,
		})
	}
	h.write(file)
}

func (h *versionHistory) write(file historyFile) {
	text, err := json.Marshal(file)
	if err = errors.Join(err, atomicfile.Write(h.file, text)); err != nil {
		h.log.Warn("failed to save pipeline history", "error", err)
	}
}

// at returns the version for a WAL position.
func (h *versionHistory) at(position uint64) *pipelineVersion {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.reached = max(h.reached, position)
	for _, e := range slices.Backward(h.versions) {
		if e.from <= position {
			return e
		}
	}
	return h.versions[0] // its version was evicted
}

// newest returns the latest version, or nil if there is none.
func (h *versionHistory) newest() *pipelineVersion {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.versions) == 0 {
		return nil
	}
	return h.versions[len(h.versions)-1]
}

// sets returns the latest pipelines by destination.
func (h *versionHistory) sets() map[string]*pipeline.Set {
	if e := h.newest(); e != nil {
		return e.sets
	}
	return nil
}

// add activates e for all positions not looked up yet. It evicts versions that end at or before
// released, the lowest checkpoint.
func (h *versionHistory) add(e *pipelineVersion, released uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()

	switch {
	case h.lost != nil:
		e.from = h.lost.from
		h.lost = nil
	case len(h.versions) > 0:
		e.from = h.reached + 1
	}

	h.versions = append(h.versions, e)
	for len(h.versions) > 1 && (h.versions[1].from <= released+1 || len(h.versions) > maxVersions) {
		h.versions = h.versions[1:]
	}
	h.save()
}

// split divides batches, ordered by position, at version boundaries.
func (h *versionHistory) split(batches []handoff.Batch) (parts [][]handoff.Batch) {
	for len(batches) > 0 {
		e, n := h.at(batches[0].Position), 1
		for n < len(batches) && h.at(batches[n].Position) == e {
			n++
		}

		parts, batches = append(parts, batches[:n]), batches[n:]
	}
	return parts
}
