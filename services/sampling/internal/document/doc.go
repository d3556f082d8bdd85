// Package document implements the replicated state machine for versioned documents and leases. It is
// deterministic, does no I/O and reads no clock.
//
// Invariants:
//   - Updates, deletions and rollbacks require the current etag. Etags are never reused.
//   - Versions are numbered consecutively from 1. A deletion is a version without content.
//   - Only changes to "policies", "shadow" and "thresholds" increment the epoch.
//   - A lease has at most one holder. Fencing tokens increase across all leases.
//   - A rejected command at most advances the clock.
//
// Commands carry the leader's time. When it moves backwards or the leader changes, leases keep their
// remaining duration.
//
// The state holds at most 1000 leases, 1000 documents, 50 versions per document (3 for "thresholds")
// and 64 MiB, counting 1 KiB of metadata per version. Old versions and deleted documents are evicted
// oldest first; if that is not enough, the change is rejected. These limits are part of the format,
// because replicas with different limits would diverge.
//
// A command is encoded as:
//
//	version 1 byte = 0x81, time varint (ns of Unix time), google.protobuf.Any with the request
//
// The request is UpdateDocument, DeleteDocument, RollbackDocument, AcquireLease, ReleaseLease or
// ListLeases, which only advances the clock. The high bit of the first byte distinguishes these from
// decision commands. A snapshot is encoded as:
//
//	magic "TRIFDOCS", version u32 = 2, revision u64, epoch u64, token u64, time i64, versions u32, leases u32, term u64,
//	versions, each (revision u64, length varint, Document), by name, then oldest first,
//	leases, each (length varint, Lease), by name,
//	CRC-32C u32 of the preceding bytes
//
// Integers are big-endian. Equal states produce identical snapshots.
//
// All of the above applies per tenant. [Tenants] prefixes a command with the byte 0x82 and the
// length-prefixed tenant. Its snapshot is a line with the number of states, then for each a line
// with the quoted tenant and the snapshot above.
package document
