package wal

import (
	"errors"
	"fmt"
	"strings"
)

// asideName is that of a damaged segment once nobody needs it. A log that is made anew in the same folder begins with the same
// positions, and must not write over it.
func (l *Log) asideName(s *segment) string {
	return fmt.Sprintf("%016x-%016x%s", l.id, s.base, segmentSuffix+damagedSuffix)
}

// setAside keeps a segment with what nobody could read. Nothing removes it but a person.
func (l *Log) setAside(s *segment) error {
	name := l.asideName(s)
	if err := l.disk.Rename(s.name, name); err != nil {
		return err
	}
	l.opts.Log.Warn("log segment set aside", "file.name", name)
	l.mu.Lock()
	l.stats.Quarantined++
	l.stats.Aside += s.size
	l.mu.Unlock()
	l.checkAside()
	return nil
}

// openAside counts what was set aside before. A log opens whatever became of that.
func (l *Log) openAside(name string) {
	f, err := l.disk.Open(name)
	if err == nil {
		var size int64
		size, err = f.Size()
		l.stats.Aside += size
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		l.opts.Log.Warn("damaged log segment not counted", "file.name", name, "error", err)
	}
}

// checkAside says when more is set aside than somebody should leave there.
func (l *Log) checkAside() {
	if bytes := l.Stats().Aside; bytes > l.opts.AsideBytes {
		l.opts.Log.Error("damaged log segments take more room than allowed: look at them and remove them",
			"file.name", "*"+segmentSuffix+damagedSuffix, "bytes", bytes, "allowed", l.opts.AsideBytes)
	}
}

func isAside(name string) bool { return strings.HasSuffix(name, segmentSuffix+damagedSuffix) }
