package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

// The limits of the quarantine apply to the whole data directory. They are guesses.
const (
	// quarantinePercent is the part of the volume that the quarantine may use.
	quarantinePercent = 10
	// defaultQuarantineBytes is the limit if the size of the volume is unknown.
	defaultQuarantineBytes = 4 << 30
	// maxQuarantineEntries limits the number of entries, including emptied ones.
	maxQuarantineEntries = 100
)

// quarantineEntry is a quarantined store, WAL segment or Raft log.
type quarantineEntry struct {
	path string
	info fs.FileInfo
	// controlStore identifies the control state of which the entry is a copy. It is empty for telemetry.
	controlStore string
}

// quarantineEntries returns the entries in the order in which they are kept: control state before telemetry, and
// then newest first.
func (p *process) quarantineEntries() []quarantineEntry {
	raftLogs := p.glob("sampling/*.corrupt-*")
	controlNames := slices.Concat(raftLogs, p.quarantinedControlStores())

	var control, telemetry []quarantineEntry

	for _, name := range slices.Concat(raftLogs, p.glob("*/"+quarantineDir+"/*"), p.glob("*/*/*.wal.damaged")) {
		path := filepath.Join(p.flags.Data, name)

		info, err := os.Lstat(path)
		if err != nil {
			continue // an operator has deleted it
		}

		if slices.Contains(controlNames, name) {
			withoutTime := name[:strings.LastIndex(name, "-")]
			control = append(control, quarantineEntry{path: path, info: info, controlStore: withoutTime})
		} else {
			telemetry = append(telemetry, quarantineEntry{path: path, info: info})
		}
	}

	newestFirst := func(a, b quarantineEntry) int { return b.info.ModTime().Compare(a.info.ModTime()) }
	slices.SortStableFunc(control, newestFirst)
	slices.SortStableFunc(telemetry, newestFirst)

	return slices.Concat(control, telemetry)
}

func (p *process) quarantineLimitBytes() int64 {
	if total := diskspace.Stat(p.flags.Data).TotalBytes; total > 0 {
		return total / 100 * quarantinePercent
	}
	return defaultQuarantineBytes
}

// trimQuarantine empties the entries that do not fit in limitBytes, and removes the entries beyond
// maxQuarantineEntries.
//
// An emptied entry keeps its name, and so does the newest copy of each control store. The name keeps the alert
// firing, stops remediation, and prevents a Raft replica that lost its log from bootstrapping a new cluster.
func (p *process) trimQuarantine(limitBytes int64) {
	var keptBytes int64

	seen := map[string]bool{}

	for i, e := range p.quarantineEntries() {
		isNewestCopy := e.controlStore != "" && !seen[e.controlStore]
		seen[e.controlStore] = true
		size := e.sizeBytes()

		var err error

		switch {
		case i >= maxQuarantineEntries && !isNewestCopy:
			err = os.RemoveAll(e.path)
		case keptBytes+size > limitBytes:
			err = e.empty()
		default:
			keptBytes += size
			continue
		}

		if err != nil {
			p.log.Error("failed to discard quarantined data", "path", e.path, "error", err)
			continue
		}

		p.quarantineDiscards.Add(1)
		p.log.Warn("discarded quarantined data because the quarantine is full",
			"path", e.path, "bytes", size, "limit_bytes", limitBytes, "limit_entries", maxQuarantineEntries)
	}
}

// sizeBytes returns the size of the regular files that can be listed. It does not follow symbolic links.
func (e quarantineEntry) sizeBytes() (total int64) {
	_ = filepath.Walk(e.path, func(_ string, info fs.FileInfo, _ error) error {
		if info != nil && info.Mode().IsRegular() {
			total += info.Size()
		}
		return nil
	})
	return total
}

// empty deletes the contents of the entry, and keeps its modification time.
func (e quarantineEntry) empty() (err error) {
	if e.info.IsDir() {
		err = removeChildren(e.path)
	} else {
		err = os.Truncate(e.path, 0)
	}
	return errors.Join(err, os.Chtimes(e.path, e.info.ModTime(), e.info.ModTime()))
}

func removeChildren(dir string) error {
	children, err := os.ReadDir(dir)
	for _, child := range children {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, child.Name())))
	}
	return err
}
