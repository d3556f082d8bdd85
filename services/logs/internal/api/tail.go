package api

import (
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	// Each poll examines the newest tailWindow matches of the last tailLateness. The overlap between
	// polls finds records that arrive out of order.
	tailWindow   = 2000
	tailLateness = 5 * time.Minute
	// tailBacklog is the number of existing records in the first response.
	tailBacklog  = 100
	tailInterval = time.Second
	// tailIdleFactor is the minimum ratio of waiting to searching, which limits the CPU use of a tail.
	tailIdleFactor = 4
	// tailResponseBytes splits responses, to keep them below the message size limit of gRPC clients.
	tailResponseBytes = 1 << 20
)

func (srv *server) TailLogs(in *logsv1.TailLogsRequest, stream grpc.ServerStreamingServer[logsv1.TailLogsResponse]) error {
	q, violations := srv.parseSubquery(in.GetLogs())
	if err := violations.Err(); err != nil {
		return err
	}

	ctx := stream.Context()
	var t tail
	for {
		start := time.Now()
		q.From, q.Until, q.Limit, q.Cursor = start.Add(-tailLateness), time.Time{}, tailWindow, ""
		page, err := srv.search(ctx, in.GetLogs().GetTenant(), q)
		if err != nil {
			return err
		}

		wait := max(tailInterval, tailIdleFactor*time.Since(start))

		for _, response := range t.advance(page) {
			if err := stream.Send(response); err != nil {
				return err
			}
		}

		select {
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		case <-time.After(wait):
		}
	}
}

// tail holds the IDs of the previous page. They are nil before the first.
type tail struct{ seen map[string]bool }

// advance returns the responses for the records of page that were not in the previous one.
func (t *tail) advance(page logstore.Page) []*logsv1.TailLogsResponse {
	first, previous := t.seen == nil, t.seen
	t.seen = make(map[string]bool, len(page.Logs))
	var added []*logsv1.LogRecord
	for _, r := range slices.Backward(page.Logs) {
		if t.seen[r.GetId()] = true; !previous[r.GetId()] {
			added = append(added, r)
		}
	}

	switch {
	case first:
		added = added[max(0, len(added)-tailBacklog):]
	case len(added) == 0:
		return nil
	}
	// If a truncated page ends with a new record, more new records can follow it.
	last := &logsv1.TailLogsResponse{Skipped: !first && page.Cursor != "" && added[0] == page.Logs[len(page.Logs)-1]}
	responses, size := []*logsv1.TailLogsResponse{last}, 0
	for _, r := range added {
		if size > tailResponseBytes {
			last, size = new(logsv1.TailLogsResponse), 0
			responses = append(responses, last)
		}

		last.Logs, size = append(last.Logs, r), size+proto.Size(r)
	}
	return responses
}
