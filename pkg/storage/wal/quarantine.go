package wal

import (
	"errors"
	"fmt"
	"strings"
)

// quarantineName includes the log ID because a log recreated in the same directory reuses positions
// and must not overwrite earlier quarantined segments.
func (l *Log) quarantineName(s *segment) string {
	return fmt.Sprintf("%016x-%016x%s", l.id, s.base, segmentSuffix+quarantineSuffix)
}

// quarantine renames a corrupt segment so that it is kept until an operator deletes it.
func (l *Log) quarantine(s *segment) error {
	name := l.quarantineName(s)
	if err := l.disk.Rename(s.name, name); err != nil {
		return err
	}
	l.opts.Log.Warn("quarantined corrupt WAL segment", "file.name", name)
	l.mu.Lock()
	l.stats.Quarantined++
	l.stats.QuarantineBytes += s.size
	l.mu.Unlock()
	l.checkQuarantineSize()
	return nil
}

// countQuarantined adds an existing quarantined file to Stats. Errors do not fail Open.
func (l *Log) countQuarantined(name string) {
	f, err := l.disk.Open(name)
	if err == nil {
		var size int64
		size, err = f.Size()
		l.stats.QuarantineBytes += size
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		l.opts.Log.Warn("failed to read size of quarantined WAL segment", "file.name", name, "error", err)
	}
}

func (l *Log) checkQuarantineSize() {
	if bytes := l.Stats().QuarantineBytes; bytes > l.opts.quarantineWarnBytes {
		l.opts.Log.Error("quarantined WAL segments exceed the warning threshold; inspect and delete them",
			"file.name", "*"+segmentSuffix+quarantineSuffix, "bytes", bytes, "threshold", l.opts.quarantineWarnBytes)
	}
}

func isQuarantined(name string) bool { return strings.HasSuffix(name, segmentSuffix+quarantineSuffix) }
