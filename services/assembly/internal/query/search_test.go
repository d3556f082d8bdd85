package query

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func TestMergedPageEndsAtFirstCursor(t *testing.T) {
	summary := func(trace uint64) *model.TraceSummary {
		return &model.TraceSummary{Proto: &assemblyv1.TraceSummary{TraceId: TraceID(trace).String(), StartTime: timestamppb.New(BaseTime().Add(time.Duration(trace)))}}
	}
	one, other := tracestore.Page{Traces: []*model.TraceSummary{summary(9), summary(7), summary(3)}}, tracestore.Page{Traces: []*model.TraceSummary{summary(8)}, Cursor: tracestore.FormatCursor(summary(5).Position())}
	for limit, want := range map[int]struct {
		traces []uint64
		cursor string
	}{9: {[]uint64{9, 8, 7}, tracestore.FormatCursor(summary(5).Position())}, 2: {[]uint64{9, 8}, tracestore.FormatCursor(summary(8).Position())}} {
		page := mergePages([]tracestore.Page{one, other}, limit)
		require.Equal(t, want.traces, TraceNumbers(page))
		require.Equal(t, want.cursor, page.Cursor)
	}
}
