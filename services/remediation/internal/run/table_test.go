package run

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
)

// memoryTable holds one page of rows for the default tenant. It survives simulated crashes.
type memoryTable[T proto.Message] struct {
	s          *simulation
	rows       map[string]T
	checkpoint []byte
}

func newTable[T proto.Message](s *simulation) *memoryTable[T] {
	return &memoryTable[T]{s: s, rows: map[string]T{}}
}

func (*memoryTable[T]) Tenants() []string                   { return []string{tenant.Default} }
func (*memoryTable[T]) Close() error                        { return nil }
func (m *memoryTable[T]) Checkpoint(string) ([]byte, error) { return m.checkpoint, nil }

func (m *memoryTable[T]) Commit(_ string, rows map[string]T, checkpoint []byte) error {
	if m.s.dropRequest() {
		return errLost
	}
	maps.Copy(m.rows, rows)
	m.checkpoint = checkpoint
	return nil
}

func (m *memoryTable[T]) Get(_, id string) (T, error) {
	row, ok := m.rows[id]
	if !ok {
		return row, table.ErrNotFound
	}
	return row, nil
}

func (m *memoryTable[T]) List(string, string, int, func(T) bool) (rows []T, next string, err error) {
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(m.rows))) {
		rows = append(rows, m.rows[id])
	}
	return rows, "", nil
}
