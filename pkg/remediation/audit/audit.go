// Package audit computes and verifies the hash chain of a tenant's audit log. The chain has no key,
// so a complete rewrite is detected only by comparison with a hash that was saved elsewhere.
package audit

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Hash returns the hex SHA-256 of the other fields of e, each preceded by its 64-bit length.
func Hash(e *remediationv1.AuditEntry) string {
	var b []byte
	for _, field := range []string{
		e.GetPreviousHash(), strconv.FormatUint(e.GetSequence(), 10), e.GetTime().AsTime().Format(time.RFC3339Nano),
		e.GetTenant(), e.GetRemediationId(), e.GetPlanHash(), e.GetEvent(), e.GetActor(), e.GetDetail(),
	} {
		b = append(binary.BigEndian.AppendUint64(b, uint64(len(field))), field...)
	}

	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// Verify returns an error if an entry is modified, missing or out of order. log must have all retained
// entries, latest first. Of a redacted entry, it checks only the position and the stated hashes.
func Verify(log *remediationv1.ListAuditEntriesResponse) error {
	// The sequence number and hash that the next entry must have.
	sequence := log.GetLastSequence()
	hash := log.GetLastHash()
	for _, e := range log.GetEntries() {
		switch {
		case e.GetSequence() != sequence:
			return fmt.Errorf("found entry %d, expected entry %d", e.GetSequence(), sequence)
		case e.GetHash() != hash, !e.GetRedacted() && Hash(e) != hash:
			return fmt.Errorf("hash mismatch in entry %d", sequence)
		}
		sequence--
		hash = e.GetPreviousHash()
	}
	if first := max(1, log.GetFirstSequence()); sequence >= first {
		return fmt.Errorf("entries %d to %d are missing", first, sequence)
	}
	return nil
}
