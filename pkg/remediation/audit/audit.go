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

// Verifier checks a log page by page, latest first. The zero value is ready to use.
type Verifier struct {
	started bool
	first   uint64
	// The sequence number and hash that the next entry must have.
	sequence uint64
	hash     string
}

// Add returns an error if an entry of the next page is modified, missing or out of order.
func (v *Verifier) Add(page *remediationv1.ListAuditEntriesResponse) error {
	if !v.started {
		v.started, v.sequence, v.hash = true, page.GetLastSequence(), page.GetLastHash()
	}
	v.first = page.GetFirstSequence() // retention can advance it between pages
	for _, e := range page.GetEntries() {
		switch {
		case e.GetSequence() != v.sequence:
			return fmt.Errorf("found entry %d, expected entry %d", e.GetSequence(), v.sequence)
		case e.GetHash() != v.hash || Hash(e) != v.hash:
			return fmt.Errorf("hash mismatch in entry %d", v.sequence)
		}
		v.sequence, v.hash = v.sequence-1, e.GetPreviousHash()
	}
	return nil
}

// Finish returns an error if the oldest entries are missing.
func (v *Verifier) Finish() error {
	if v.sequence >= max(1, v.first) {
		return fmt.Errorf("entries %d to %d are missing", max(1, v.first), v.sequence)
	}
	return nil
}
