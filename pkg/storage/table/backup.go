package table

import (
	"fmt"
	"maps"
	"slices"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/tenant"
	backupv1 "github.com/triflow/triflow/proto/gen/triflow/backup/v1"
)

// restoreBatchRows keeps each commit of a restore within statementTimeout.
const restoreBatchRows = 200

// BackupSet holds the tables that a backup includes, by their name in the backup. Its methods are
// not atomic, so the caller must prevent writes to tables that depend on each other.
type BackupSet map[string]interface {
	Tenants() []string
	export(name, tenant string) (*backupv1.Table, error)
	restore(from *backupv1.Table, edit func(proto.Message)) error
}

// Export returns the rows and checkpoints of the default tenant and of each tenant that has rows.
func (s BackupSet) Export() (all []*backupv1.Table, err error) {
	for name, t := range s {
		tenants := append(t.Tenants(), tenant.Default)
		slices.Sort(tenants)

		for _, id := range slices.Compact(tenants) {
			exported, err := t.export(name, id)
			if err != nil {
				return nil, fmt.Errorf("export %s of tenant %s: %w", name, id, err)
			}

			all = append(all, exported)
		}
	}
	return all, nil
}

// Restore stores the result of Export, replacing checkpoints and rows with the same ID. It calls edit
// with each row before storing it.
func (s BackupSet) Restore(all []*backupv1.Table, edit func(proto.Message)) error {
	for _, from := range all {
		if s[from.GetName()] == nil {
			return fmt.Errorf("unknown table %s; restore the backup with the version of Triflow that created it", from.GetName())
		}
	}

	for _, from := range all {
		if err := s[from.GetName()].restore(from, edit); err != nil {
			return fmt.Errorf("restore %s of tenant %s: %w", from.GetName(), from.GetTenant(), err)
		}
	}

	return nil
}

func (t *Table[T]) export(name, tenant string) (*backupv1.Table, error) {
	rows, prefix := map[string][]byte{}, key(tenant, "")
	err := t.store.scan(prefix, key(tenant, maxID), func(key, value []byte) (bool, error) {
		rows[string(key[len(prefix):])] = slices.Clone(value)
		return true, nil
	})
	if err != nil {
		return nil, err
	}

	data, err := proto.Marshal(&backupv1.Rows{Rows: rows})
	if err != nil {
		return nil, err
	}

	checkpoint, err := t.Checkpoint(tenant)
	return &backupv1.Table{Name: name, Tenant: tenant, Rows: zstd.EncodeTo(nil, data), Checkpoint: checkpoint}, err
}

func (t *Table[T]) restore(from *backupv1.Table, edit func(proto.Message)) error {
	var decoded backupv1.Rows
	data, err := zstd.DecodeTo(nil, from.GetRows())
	if err == nil {
		err = proto.Unmarshal(data, &decoded)
	}
	if err != nil {
		return err
	}

	for ids := range slices.Chunk(slices.Sorted(maps.Keys(decoded.GetRows())), restoreBatchRows) {
		rows := map[string]T{}
		for _, id := range ids {
			rows[id] = t.newMessage()
			if err := proto.Unmarshal(decoded.GetRows()[id], rows[id]); err != nil {
				return err
			}
			edit(rows[id])
		}
		if err := t.Commit(from.GetTenant(), rows, nil); err != nil {
			return err
		}
	}
	return t.Commit(from.GetTenant(), nil, from.GetCheckpoint())
}
