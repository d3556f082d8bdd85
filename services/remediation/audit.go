package remediation

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// auditMagic is the first line of the file.
const auditMagic = "triflow-audit 2\n"

// maxAuditLine limits the length of a line in bytes.
const maxAuditLine = 1 << 16

// ErrAudit means that the audit log is corrupt or cannot be written. It blocks all actions.
var ErrAudit = errors.New("audit log is corrupt or unwritable")

// auditLog is an append-only file with one JSON AuditEntry per line. Entries form a hash chain, so
// modified, removed or inserted lines are detected on load. A plain file lets operators copy and
// verify it with standard tools.
//
// A torn last line was never acknowledged and is discarded. Service.reconcile detects the loss of
// complete trailing lines.
type auditLog struct {
	file *os.File

	mu        sync.Mutex // guards the fields below and serializes appends
	last      *remediationv1.AuditEntry
	entries   map[string][]*remediationv1.AuditEntry // by plan
	sequences map[string]uint64                      // last sequence number by tenant
	err       error
}

// openAudit opens or creates the log and verifies it. Verification failures are reported by Err.
func openAudit(path string) (*auditLog, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open audit log: %w", err)
	}
	a := &auditLog{file: file, sequences: map[string]uint64{}, entries: map[string][]*remediationv1.AuditEntry{}, last: &remediationv1.AuditEntry{}}
	end, err := a.load()
	if err != nil {
		a.err = fmt.Errorf("%w: %w", ErrAudit, err)
		return a, nil
	}
	if end == 0 {
		_, err = file.WriteAt([]byte(auditMagic), 0)
		end = int64(len(auditMagic))
	}
	if err = errors.Join(err, file.Truncate(end), file.Sync()); err == nil {
		_, err = file.Seek(end, io.SeekStart)
	}
	if err == nil {
		err = syncParentDir(path)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open audit log %s: %w", path, err), file.Close())
	}
	return a, nil
}

// Append writes an entry durably. After a failure the file's state is unknown, so all later calls
// fail too. Errors wrap ErrAudit.
func (a *auditLog) Append(now time.Time, p *remediationv1.Remediation, event, actor, detail string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil {
		return a.err
	}
	e := &remediationv1.AuditEntry{
		Tenant: p.GetTenant(), Sequence: a.sequences[p.GetTenant()] + 1, Time: timestamppb.New(now), RemediationId: p.GetId(),
		Event: event, Actor: actor, Detail: detail,
	}
	e.Hash = entryHash(a.last.GetHash(), e)
	line, err := protojson.Marshal(e)
	if err == nil && len(line) >= maxAuditLine {
		err = fmt.Errorf("entry must be shorter than %d bytes, got %d", maxAuditLine, len(line))
	}
	if err == nil {
		_, err = a.file.Write(append(line, '\n'))
	}
	if err == nil {
		err = a.file.Sync()
	}
	if err != nil {
		a.err = fmt.Errorf("%w: append entry %d: %w", ErrAudit, e.GetSequence(), err)
		return a.err
	}
	a.index(e)
	return nil
}

// Entries returns a plan's entries, oldest first.
func (a *auditLog) Entries(plan string) []*remediationv1.AuditEntry {
	a.mu.Lock()
	defer a.mu.Unlock()
	return append([]*remediationv1.AuditEntry(nil), a.entries[plan]...)
}

// Evict removes a plan's entries from memory but not from the file.
func (a *auditLog) Evict(plan string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.entries, plan)
}

// Err returns nil while the log is usable.
func (a *auditLog) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Fail marks the log as unusable.
func (a *auditLog) Fail(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err == nil {
		a.err = fmt.Errorf("%w: %w", ErrAudit, err)
	}
}

func (a *auditLog) Close() error { return a.file.Close() }

// load verifies the file and returns the offset after its last complete line.
func (a *auditLog) load() (end int64, err error) {
	r := bufio.NewReaderSize(a.file, maxAuditLine)
	for number := 1; ; number++ {
		line, err := r.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			return end, nil // ignore a torn last line
		}
		if err != nil {
			return 0, fmt.Errorf("line %d: %w", number, err)
		}
		if number == 1 {
			if string(line) != auditMagic {
				return 0, fmt.Errorf("line 1: not a version 2 audit log")
			}
		} else if err := a.loadEntry(line); err != nil {
			return 0, fmt.Errorf("line %d: %w", number, err)
		}
		end += int64(len(line))
	}
}

// loadEntry parses a line and verifies it against the previous entry.
func (a *auditLog) loadEntry(line []byte) error {
	e := &remediationv1.AuditEntry{}
	if err := protojson.Unmarshal(line, e); err != nil {
		return err
	}
	if want := a.sequences[e.GetTenant()] + 1; e.GetSequence() != want {
		return fmt.Errorf("found entry %d, expected %d", e.GetSequence(), want)
	}
	if entryHash(a.last.GetHash(), e) != e.GetHash() {
		return fmt.Errorf("hash mismatch in entry %d", e.GetSequence())
	}
	a.index(e)
	return nil
}

// index makes e the latest entry.
func (a *auditLog) index(e *remediationv1.AuditEntry) {
	a.last, a.sequences[e.GetTenant()] = e, e.GetSequence()
	a.entries[e.GetRemediationId()] = append(a.entries[e.GetRemediationId()], e)
}

// entryHash returns the hex SHA-256 of the previous hash and the other fields of e, each
// length-prefixed.
func entryHash(before string, e *remediationv1.AuditEntry) string {
	h := sha256.New()
	for _, part := range []string{
		before, fmt.Sprint(e.GetSequence()), e.GetTime().AsTime().Format(time.RFC3339Nano),
		e.GetTenant(), e.GetRemediationId(), e.GetEvent(), e.GetActor(), e.GetDetail(),
	} {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part))))
		h.Write([]byte(part))
	}
	return hex.EncodeToString(h.Sum(nil))
}

// syncParentDir makes the directory entry for path durable.
func syncParentDir(path string) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
