package wal

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// SyncPolicy determines when Append acknowledges a record.
type SyncPolicy int

const (
	// SyncAlways acknowledges after fdatasync.
	SyncAlways SyncPolicy = iota
	// SyncInterval acknowledges after the write and syncs every Options.SyncPeriod. A power loss
	// can lose up to one period of records.
	SyncInterval
	// SyncNone acknowledges after the write and leaves flushing to the operating system.
	SyncNone
)

var syncNames = [...]string{SyncAlways: "always", SyncInterval: "interval", SyncNone: "none"}

// String returns "always", "interval" or "none".
func (s SyncPolicy) String() string {
	if s < 0 || int(s) >= len(syncNames) {
		return fmt.Sprintf("SyncPolicy(%d)", int(s))
	}
	return syncNames[s]
}

// UnmarshalText implements encoding.TextUnmarshaler, for flags.
func (s *SyncPolicy) UnmarshalText(text []byte) error {
	i := slices.Index(syncNames[:], string(text))
	if i < 0 {
		return fmt.Errorf("sync policy must be always, interval or none, got %q", text)
	}

	*s = SyncPolicy(i)
	return nil
}

// Options configures a Log. Zero values select the defaults.
type Options struct {
	// SegmentBytes is the size of a segment file, from 4 KiB to 32 GiB. The default is 64 MiB.
	// Segments are preallocated and recycled, unless the volume holds fewer than 64 of them.
	SegmentBytes int64
	// MaxBytes limits the size of segments and spares. The default is 4 GiB; the minimum is two
	// segments.
	MaxBytes int64
	// MaxRecordBytes limits the size of a record. It defaults to the capacity of a segment.
	MaxRecordBytes int
	// Sync defaults to SyncAlways.
	Sync SyncPolicy
	// SyncPeriod is the time between syncs under SyncInterval. The default is 1s.
	SyncPeriod time.Duration
	// Log, if set, receives reports of corruption and I/O errors.
	Log *slog.Logger

	noSpares bool // set by Open
}

func (o *Options) normalize() error {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = 64 << 20
	}
	if o.MaxBytes == 0 {
		o.MaxBytes = max(4<<30, 2*o.SegmentBytes)
	}

	capacity := o.SegmentBytes - headerBytes - recordHeaderBytes - terminatorBytes - alignment
	if o.MaxRecordBytes == 0 {
		o.MaxRecordBytes = int(min(capacity, 1<<30))
	}
	if o.SyncPeriod == 0 {
		o.SyncPeriod = time.Second
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(o.SegmentBytes >= 4<<10 && o.SegmentBytes < maxSegmentBytes, "segment size must be between 4096 and %d bytes, got %d",
		maxSegmentBytes-alignment, o.SegmentBytes)
	check(o.SegmentBytes%alignment == 0, "segment size must be a multiple of %d, got %d", alignment, o.SegmentBytes)
	check(o.MaxBytes >= 2*o.SegmentBytes, "maximum size must be at least two segments of %d bytes, got %d", o.SegmentBytes, o.MaxBytes)
	check(o.MaxRecordBytes > 0 && int64(o.MaxRecordBytes) <= capacity && o.MaxRecordBytes <= 1<<30,
		"maximum record size must be between 1 and %d bytes, got %d", min(capacity, 1<<30), o.MaxRecordBytes)
	check(o.Sync >= SyncAlways && o.Sync <= SyncNone, "sync policy must be always, interval or none, got %d", o.Sync)
	check(o.SyncPeriod > 0, "sync period must be positive, got %v", o.SyncPeriod)
	return errors.Join(errs...)
}
