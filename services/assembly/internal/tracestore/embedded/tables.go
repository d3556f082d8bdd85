package embedded

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
)

// recentSummaries is the range of start times, before those being written, that counts as recent.
const recentSummaries = time.Hour

// tableSplitter makes Pebble end a table after the recent summaries. It is safe for concurrent use.
//
// Writes change both ends of the key space. The ledger and the newest summaries are at its start, and the
// expiring summaries and the dropped traces at its end. A table with both overlaps all summaries in between,
// so each compaction of level 0 would rewrite them.
type tableSplitter struct {
	start atomic.Int64 // of a trace in the last commit, in Unix ns
}

// spanPolicy is a pebble.SpanPolicyFunc.
func (s *tableSplitter) spanPolicy(firstKey []byte) (policy pebble.SpanPolicy, endKey []byte, err error) {
	boundary := summaryKey(s.start.Load()-int64(recentSummaries), id.Trace{})
	if bytes.Compare(firstKey, boundary) >= 0 {
		return policy, nil, nil
	}
	return policy, boundary, nil
}
