package embedded

import (
	"context"
	"io/fs"
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func TestCommitFreesLargeBuffer(t *testing.T) {
	s, err := Open(vfs.NewMem(), "traces", Options{})
	require.NoError(t, err)
	defer s.Close()

	c := &tracestore.Commit{Time: BaseTime()}
	for n := range uint64(9) {
		large := WithAttrs(NewSpan(n+1, 1, 0, "large", KindInternal, 0, 10), StringAttr("blob", string(make([]byte, maxIdleBytes/8))))
		c.Fragments = append(c.Fragments, NewFragment(t, n+1, EncodeRequest(t, ServiceSpans("cart", large))))
	}
	require.NoError(t, s.Commit(context.Background(), c))
	PutTrace(t, s, 10, "front", "GET", 0, 10)
	require.LessOrEqual(t, cap(s.chunks.bytes), maxIdleBytes)
}

// stuckFS fails to remove segments while stuck is set.
type stuckFS struct {
	vfs.FS
	stuck bool
}

func (f *stuckFS) Remove(name string) error {
	if f.stuck && strings.Contains(name, "spans") {
		return fs.ErrPermission
	}
	return f.FS.Remove(name)
}

func TestRetainRetriesFailedRemoval(t *testing.T) {
	disk := &stuckFS{FS: vfs.NewMem(), stuck: true}
	s, err := Open(disk, "traces", Options{Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer s.Close()
	PutTrace(t, s, 1, "front", "GET", 0, 10)
	_, err = s.Retain(context.Background(), BaseTime(), 0)
	require.ErrorIs(t, err, fs.ErrPermission)

	disk.stuck = false
	_, err = s.Retain(context.Background(), BaseTime(), 0)
	require.NoError(t, err)
	require.Zero(t, s.spans.Size())
}
