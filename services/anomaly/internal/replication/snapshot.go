package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/services/anomaly/internal/sharedlog"
)

const (
	// snapshotInterval bounds the part of the log that a new instance applies.
	snapshotInterval = time.Hour
	checkInterval    = 10 * time.Second
	// closeTimeout limits the upload of the baselines at the end of a term.
	closeTimeout = 10 * time.Second
)

func (l *Leader) snapshotLoop(ctx context.Context) {
	report := l.follower.reporter("snapshot")
	for range ctxtime.Ticks(ctx, checkInterval) {
		report(ctx, l.Snapshot(ctx))
	}
}

// Snapshot stores the snapshots that are due. Run calls it periodically, and calls must not overlap.
func (l *Leader) Snapshot(ctx context.Context) error {
	latest, err := l.opts.Shared.LatestSnapshot(ctx, seriesSnapshot)
	isStale := err == nil && l.opts.Now().Sub(latest.Time) >= snapshotInterval
	if errors.Is(err, sharedlog.ErrNoSnapshot) || isStale {
		err = l.snapshotStore(ctx)
	}
	return errors.Join(err, l.uploadBaselines(ctx))
}

func (l *Leader) newSnapshot(name string) sharedlog.Snapshot {
	return sharedlog.Snapshot{Name: name, Epoch: l.epoch, Time: l.opts.Now()}
}

// snapshotStore replaces the snapshot of the store, and deletes the entries that neither a new
// instance nor Recover needs. The last hour remains for standbys that are restarting.
func (l *Leader) snapshotStore(ctx context.Context) error {
	position, err := l.follower.position() // the snapshot is at least at this position
	if err != nil {
		return err
	}

	s := l.newSnapshot(seriesSnapshot)
	if err := l.opts.Shared.WriteSnapshot(ctx, s, l.Store().WriteSnapshot); err != nil {
		return err
	}
	return l.opts.Shared.Truncate(ctx, position, s.Time.Add(-snapshotInterval))
}

// uploadBaselines stores the file of the baselines if it has changed.
func (l *Leader) uploadBaselines(ctx context.Context) error {
	f, err := os.Open(l.opts.BaselinesPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil || info.ModTime().Equal(l.baselines) {
		return err
	}

	err = l.opts.Shared.WriteSnapshot(ctx, l.newSnapshot(baselinesSnapshot), func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
	if err == nil {
		l.baselines = info.ModTime()
	}
	return err
}

// SaveBaselines stores the current baselines for the next Leader. It must follow Run.
func (l *Leader) SaveBaselines() error {
	if err := errors.Join(l.monitor.Save(), l.monitor.SaveBaselines()); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()

	l.baselines = time.Time{} // modification times can be too coarse to show the change
	return l.uploadBaselines(ctx)
}

// downloadBaselines replaces the file of the baselines with that of the last Leader, if there is one.
func (l *Leader) downloadBaselines(ctx context.Context) error {
	s, err := l.opts.Shared.LatestSnapshot(ctx, baselinesSnapshot)
	if errors.Is(err, sharedlog.ErrNoSnapshot) {
		return nil
	}
	if err != nil {
		return err
	}

	path := l.opts.BaselinesPath
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}

	f, err := os.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	_, err = io.Copy(f, l.opts.Shared.ReadSnapshot(ctx, s))
	info, statErr := f.Stat()
	if err := errors.Join(err, statErr, f.Close()); err != nil {
		return fmt.Errorf("download baselines: %w", err)
	}

	l.baselines = info.ModTime()
	return os.Rename(f.Name(), path)
}
