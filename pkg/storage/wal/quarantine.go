package wal

import "fmt"

// quarantineName includes the log ID because a log recreated in the same directory reuses positions
// and must not overwrite earlier quarantined segments.
func (l *Log) quarantineName(s *segment) string {
	return fmt.Sprintf("%016x-%016x%s", l.id, s.base, segmentSuffix+quarantineSuffix)
}

// quarantine renames a corrupt segment for inspection. The log never opens or deletes the file again.
func (l *Log) quarantine(s *segment) error {
	name := l.quarantineName(s)
	if err := l.disk.Rename(s.name, name); err != nil {
		return err
	}
	l.opts.Log.Warn("quarantined corrupt WAL segment", "file.name", name)
	l.mu.Lock()
	l.stats.Quarantined++
	l.mu.Unlock()
	return nil
}
