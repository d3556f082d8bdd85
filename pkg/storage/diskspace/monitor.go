package diskspace

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
)

const (
	pollInterval = 500 * time.Millisecond
	// releasePolls delays the release of the ballast, so that the program that filled the volume
	// fails instead of taking that space too.
	releasePolls = 4
)

// Monitor tracks the free space of a data directory and maintains a ballast file in it. Err is safe
// for concurrent use.
type Monitor struct {
	ballast string // path
	stat    func() Usage
	log     *slog.Logger
	full    atomic.Pointer[error] // set until enough space has returned

	exhaustedPolls int // consecutive polls with almost no free space
}

// NewMonitor checks the existing directory dir once. If the volume is exhausted, it releases the
// ballast immediately so that the stores can be opened.
func NewMonitor(dir string, log *slog.Logger) *Monitor {
	return newMonitor(dir, log, func() Usage { return Stat(dir) })
}

func newMonitor(dir string, log *slog.Logger, stat func() Usage) *Monitor {
	m := &Monitor{ballast: filepath.Join(dir, "ballast"), stat: stat, log: log, exhaustedPolls: releasePolls}
	m.poll()
	return m
}

// Run polls the volume until ctx is done.
func (m *Monitor) Run(ctx context.Context) error {
	for range ctxtime.Ticks(ctx, pollInterval) {
		m.poll()
	}
	return nil
}

// Err returns an error that wraps ErrFull while new data should be rejected. It checks the volume
// on every call, because a burst can fill the headroom between polls.
func (m *Monitor) Err() error {
	if err := m.full.Load(); err != nil {
		return *err
	}

	u := m.stat()
	return u.require(u.HeadroomBytes())
}

func (m *Monitor) poll() {
	u, wasFull := m.stat(), m.full.Load() != nil
	missingBallast := u.ballastBytes()
	if info, err := os.Stat(m.ballast); err == nil {
		missingBallast = max(0, missingBallast-info.Size())
	}

	required := u.HeadroomBytes() + missingBallast
	if wasFull {
		required += u.hysteresisBytes()
	}
	if err := u.require(required); err != nil {
		m.full.Store(&err)
		if !wasFull {
			m.log.Error("disk is full; enlarge the volume or remove other files", "file.directory", filepath.Dir(m.ballast), "error", err)
		}
		m.releaseBallastIfExhausted(u)
		return
	}

	m.exhaustedPolls = 0
	if missingBallast > 0 {
		if err := m.createBallast(u.ballastBytes()); err != nil {
			m.log.Debug("failed to create the ballast file", "error", err) // retried by the next poll
		}
	}
	m.full.Store(nil)
	if wasFull {
		m.log.Info("disk space is available again", "free_bytes", u.FreeBytes)
	}
}

func (m *Monitor) releaseBallastIfExhausted(u Usage) {
	if u.FreeBytes >= u.ballastBytes()/2 {
		m.exhaustedPolls = 0
		return
	}
	if m.exhaustedPolls++; m.exhaustedPolls < releasePolls {
		return
	}
	if err := os.Remove(m.ballast); err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.log.Error("failed to delete the ballast file", "error", err)
	}
}

func (m *Monitor) createBallast(size int64) error {
	f, err := os.OpenFile(m.ballast, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(Allocate(f, size), f.Close())
}
