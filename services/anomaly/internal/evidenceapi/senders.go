package evidenceapi

import (
	"context"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// maxSenderWindows limits the windows that are returned for each sender. A longer range has longer windows.
const maxSenderWindows = 720

func (srv *server) ListSenders(ctx context.Context, in *evidencev1.ListSendersRequest) (*evidencev1.ListSendersResponse, error) {
	r := summary.Range{Start: in.GetRange().GetStart(), End: in.GetRange().GetEnd()}
	if r.Start < 0 || r.End < r.Start {
		return nil, rpc.InvalidArgument("range", fmt.Sprintf("must be an increasing range of Unix milliseconds, got %d to %d", r.Start, r.End))
	}

	senders, err := srv.store.ReadSenders(ctx, r, windowLength(r))
	if err != nil {
		return nil, toStatus(err)
	}

	out := &evidencev1.ListSendersResponse{}

	for _, s := range senders {
		last := len(s.Windows) - 1
		s.Windows[last] = min(s.Windows[last], r.End)

		if s.Labels.Get(entity.SignalLabel) == string(entity.Kubernetes) {
			continue
		}

		out.Senders = append(out.Senders, &evidencev1.ListSendersResponse_Sender{Labels: s.Labels.Map(), Windows: s.Windows})
	}

	return out, nil
}

func windowLength(r summary.Range) time.Duration {
	return eventtime.Step + (r.Duration() / maxSenderWindows).Truncate(eventtime.Step)
}
