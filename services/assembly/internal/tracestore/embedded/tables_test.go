package embedded

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestNewTablesDoNotOverlapEarlierSummaries(t *testing.T) {
	s, err := Open(vfs.NewMem(), "traces", Options{})
	require.NoError(t, err)

	defer s.Close()

	db, done, err := s.db.Acquire()
	require.NoError(t, err)

	defer done()

	keyAt := func(age time.Duration) []byte { return summaryKey(BaseTime().Add(-age).UnixNano(), id.Trace{}) }

	PutTrace(t, s, 1, "front", "GET", 0, 10)
	require.NoError(t, db.Delete(keyAt(72*time.Hour), pebble.NoSync)) // as retention does
	require.NoError(t, db.Flush())

	levels, err := db.SSTables()
	require.NoError(t, err)
	require.NotEmpty(t, levels[0])

	for _, table := range levels[0] {
		isBefore := bytes.Compare(table.Largest.UserKey, keyAt(time.Minute)) < 0
		isAfter := bytes.Compare(table.Smallest.UserKey, keyAt(71*time.Hour)) > 0
		require.True(t, isBefore || isAfter, "table from %q to %q", table.Smallest.UserKey, table.Largest.UserKey)
	}
}

func TestLargeRecordsAreCompressed(t *testing.T) {
	var (
		encoder recordEncoder
		view    summaryView
	)

	for _, groups := range []int{100, 1, 50} {
		want := &traceRecord{
			locations: []blockstore.Location{{Segment: 1, Offset: 64}},
			summary:   &model.TraceSummary{Tenant: "a", Proto: &assemblyv1.TraceSummary{RootOperation: "GET"}},
		}
		for i := range groups {
			want.summary.Groups = append(want.summary.Groups, model.Group{Service: "checkout", Operation: fmt.Sprint("GET /api/orders/", i)})
		}

		value, err := encoder.encode(want)
		require.NoError(t, err)
		require.Equal(t, groups > 1, len(value) < len(encoder.plain)/2)

		got, err := parseRecord(value)
		require.NoError(t, err)
		require.Equal(t, want.locations, got.locations)
		require.Equal(t, want.summary.Groups, got.summary.Groups)
		require.True(t, proto.Equal(want.summary.Proto, got.summary.Proto))

		require.NoError(t, view.parse(0, value))
		require.Len(t, view.groups, groups)

		_, err = parseRecord(value[:len(value)-1])
		require.ErrorIs(t, err, model.ErrCorruptSummary)
	}
}
