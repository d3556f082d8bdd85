package track

import (
	"fmt"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

// Storage keeps records of up to detect.MaxEncodedBytes outside of memory. It need not be durable.
type Storage interface {
	// Put stores a record and returns its slot, which is not 0.
	Put(record []byte) (slot uint32, err error)
	// Get returns a record, which is valid until the next call.
	Get(slot uint32) ([]byte, error)
	Delete(slot uint32)
}

// Workspace holds the storage and the buffers that Tracks share. Neither it nor those Tracks are safe
// for concurrent use.
//
// A detector that cannot be written stays in memory. One that cannot be read is learned again.
type Workspace struct {
	storage Storage
	err     error
	encoded []byte
}

// NewWorkspace returns a Workspace that keeps rarely used detectors in storage.
func NewWorkspace(storage Storage) *Workspace { return &Workspace{storage: storage} }

// TakeError returns the last failure of the storage since the previous call, or nil.
func (w *Workspace) TakeError() error {
	err := w.err
	w.err = nil
	return err
}

// put stores a detector and returns its slot, or 0 after a failure.
func (w *Workspace) put(d *detect.Series) uint32 {
	w.encoded, _ = d.AppendBinary(w.encoded[:0]) // never fails
	slot, err := w.storage.Put(w.encoded)
	if err != nil {
		w.err = fmt.Errorf("move baseline out of memory: %w", err)
		return 0
	}
	return slot
}

// get returns an encoded detector, which is valid until the next call, or nil after a failure.
func (w *Workspace) get(slot uint32) []byte {
	encoded, err := w.storage.Get(slot)
	if err != nil {
		w.err = fmt.Errorf("read baseline: %w", err)
		return nil
	}
	return encoded
}

// free deletes the record in a slot, if there is one, and clears the slot.
func (w *Workspace) free(slot *uint32) {
	if *slot != 0 {
		w.storage.Delete(*slot)
		*slot = 0
	}
}

// decode returns a detector, in the memory of reused unless that is nil. If encoded is nil or
// malformed, it returns an empty detector.
func (cfg *Config) decode(encoded []byte, reused *detect.Series) *detect.Series {
	if encoded == nil {
		return cfg.newDetector()
	}
	if reused == nil {
		reused = cfg.newDetector()
	}

	if err := reused.UnmarshalBinary(encoded); err != nil {
		cfg.Workspace.err = fmt.Errorf("read baseline: %w", err)
		return cfg.newDetector()
	}
	return reused
}

func (cfg *Config) newDetector() *detect.Series { return detect.New(cfg.Kind, cfg.Options) }
