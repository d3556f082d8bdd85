package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestExportTimeIsNotBeforeDecision(t *testing.T) {
	f := NewFragment(t, 1, EncodeRequest(t, ShopTrace(1)...))
	f.Summary.Proto.SettleTime = timestamppb.New(BaseTime())
	view, err := model.ParseView([]model.Spans{f.Spans})
	require.NoError(t, err)

	r := &query.Trace{Summary: f.Summary, View: view}
	decided := timestamppb.New(r.Summary.Proto.GetSettleTime().AsTime().Add(time.Millisecond)) // the flush time is the start of the round
	moves := controlFlow(control.StateTerminate, r, &samplingv1.Decision{DecideTime: decided}).GetMoves()

	for _, m := range moves[control.EventSample:] {
		require.Equal(t, decided.AsTime(), m.GetTime().AsTime(), m.GetEvent())
	}
}
