package metricstore

import (
	"encoding/binary"
	"maps"

	"github.com/triflow/triflow/pkg/eventtime/updates"
	"github.com/triflow/triflow/pkg/storage/codec"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// UpdateLogs holds the ranges that were written for one tenant. It must not be modified.
type UpdateLogs map[evidencev1.Source]updates.Log

// Updates returns the logs by tenant and the latest revision. A revision is the time of a write in
// Unix microseconds, raised if necessary to exceed the previous one.
func (s *Store) Updates() (logs map[string]UpdateLogs, revision uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	logs = make(map[string]UpdateLogs, len(s.tenants))
	for name, t := range s.tenants {
		logs[name] = t.updates
	}
	return logs, s.revision
}

func (x *transaction) recordUpdate(source evidencev1.Source, ranges []updates.Range) {
	if x.tenant == nil || len(ranges) == 0 {
		return
	}
	if x.updates == nil {
		x.updates, x.revision = maps.Clone(x.tenant.updates), max(x.store.revision+1, uint64(x.now)*1000)
	}

	x.updates[source] = x.updates[source].With(x.revision, ranges...)
	var value []byte
	for _, e := range x.updates[source] {
		value = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(value, e.Start), e.End-e.Start), e.Revision)
	}
	x.check(x.batch.Set(append(tenantKey(keyUpdates, x.tenant.name), byte(source)), value, nil))
}

// publishUpdates runs after the commit, so that a reader that sees an update also sees its data.
func (x *transaction) publishUpdates() {
	if x.updates != nil {
		x.store.mu.Lock()
		defer x.store.mu.Unlock()

		x.tenant.updates, x.store.revision = x.updates, x.revision
	}
}

func (s *Store) loadUpdates(t *tenantStore) error {
	return s.scanKeys(tenantKey(keyUpdates, t.name), func(suffix, value []byte) error {
		source := evidencev1.Source(suffix[0])
		if source > evidencev1.Source_SOURCE_LOGS { // format 9 and earlier also have the ranges of stored traces
			return nil
		}

		for r := (codec.Reader{Buf: value}); len(r.Buf) > 0 && !r.Failed; {
			start := r.Varint()
			e := updates.Entry{Range: updates.Range{Start: start, End: start + r.Varint()}, Revision: r.Uvarint()}
			t.updates[source], s.revision = append(t.updates[source], e), max(s.revision, e.Revision)
		}
		return nil
	})
}
