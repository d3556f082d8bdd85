// Package wal implements a write-ahead log with group commit and one checkpoint per consumer. Once
// Append returns, the record survives crashes and can be read, in order, until it is released.
//
// # Guarantees
//
//   - With SyncAlways, a record is acknowledged after one write and one fdatasync of its group.
//   - Positions and totals never decrease, even across restarts of a fully released log. Positions
//     may have gaps, because recovery skips any position that might already have been assigned.
//   - A corrupt record is skipped, counted and logged without affecting other records. On release,
//     its segment is quarantined. The caller must limit the quarantined files.
//   - A torn tail is the normal result of a crash and is counted separately. It is treated as
//     corruption only if a checkpoint shows that it held a durable record or the file was truncated.
//   - With SyncInterval and SyncNone, a power loss discards unsynced records. Their positions are
//     not reused; totals continue from the surviving records.
//   - A file is never written again after a failed write or fsync, even after a restart. The
//     unacknowledged records are rewritten to a new segment with the same positions.
//   - A segment is freed only after every Checkpoint has durably passed it.
//   - Open rejects unknown format versions without modifying any file.
//   - Append returns ErrFull while the log or the disk is full, and recovers when space is freed.
//
// Open locks the directory and starts one writer goroutine, which Close stops.
//
// # File format
//
//	<base position, 16 hex digits>.wal  segment, preallocated to Options.SegmentBytes
//	<base>.wal.spare                    released segment kept for reuse; overwriting is cheaper
//	<log ID>-<base>.wal.damaged         quarantined segment; does not count toward MaxBytes
//	<base>.wal.tmp                      segment being created; holds no acknowledged records
//	checkpoint                          default checkpoint
//	checkpoint-<name>                   named checkpoint
//
// Integers are little-endian and checksums are CRC-32C. A segment consists of a 64-byte header,
// records and an 8-byte zero terminator. The header is:
//
//	 0        8          12      16       24              32           40              48             56
//	┌────────┬──────────┬───────┬────────┬───────────────┬────────────┬───────────────┬──────────────┬──────────┐
//	│ magic  │ version  │ CRC   │ log id │ base position │ base total │ previous base │ previous end │ size     │
//	└────────┴──────────┴───────┴────────┴───────────────┴────────────┴───────────────┴──────────────┴──────────┘
//
// The header seals the previous segment by recording its end offset. The low half of size is the
// file size at creation in units of 8 bytes; the high half is the record count of the previous
// segment. A segment with a corrupt header can still be read using its file name and the log ID
// from other files. Records are 8-byte aligned:
//
//	 0        4            8        12            16         24       32      40
//	┌────────┬────────────┬────────┬─────────────┬──────────┬────────┬───────┬─────────┬───────────┐
//	│ marker │ header CRC │ length │ payload CRC │ position │ weight │ total │ payload │ 0…7 zeros │
//	└────────┴────────────┴────────┴─────────────┴──────────┴────────┴───────┴─────────┴───────────┘
//
// The header CRC covers the log ID and the fields from length to total. A reader can therefore trust
// length to skip a corrupt payload, and finds the next record after a corrupt header by searching
// for the marker. The random log ID prevents a payload from being mistaken for a record. Stale
// records in a recycled segment have positions below its base.
//
// After a restart the log starts a new segment and trims the previous one. The newest segment is
// never deleted, which preserves the next position.
//
// A checkpoint file has two 64-byte slots, 4096 bytes apart, that are written alternately. The valid
// slot with the higher sequence number wins:
//
//	 0        8          12      16       24         32         40              48           56
//	┌────────┬──────────┬───────┬────────┬──────────┬──────────┬───────────────┬────────────┬──────────┐
//	│ magic  │ version  │ CRC   │ log id │ sequence │ released │ last position │ last total │ assigned │
//	└────────┴──────────┴───────┴────────┴──────────┴──────────┴───────────────┴────────────┴──────────┘
//
// Last position and last total identify the newest durable record, so that Open can detect its
// loss. Positions up to assigned are never reused. Release writes one slot without syncing; both are
// written and synced before a segment is freed. A power loss can thus move a checkpoint backward but
// never forward. An unreadable checkpoint restarts at the oldest record.
package wal
