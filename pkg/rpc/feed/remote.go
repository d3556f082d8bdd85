package feed

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

const (
	// maxWait is how long ReadFeed waits for an event. A server that stops waits for its calls.
	maxWait = time.Second
	// readTimeout bounds how long an instance that does not answer delays the events of its successor.
	readTimeout = 3 * time.Second
	retryDelay  = 500 * time.Millisecond
)

// Register registers FeedService, which serves f.
func (f *Feed) Register(r grpc.ServiceRegistrar) {
	gatewayv1.RegisterFeedServiceServer(r, server{feed: f})
}

type server struct {
	gatewayv1.UnimplementedFeedServiceServer
	feed *Feed
}

func (s server) ReadFeed(ctx context.Context, req *gatewayv1.ReadFeedRequest) (*gatewayv1.ReadFeedResponse, error) {
	after := Position{Epoch: req.GetEpoch(), Offset: req.GetOffset()}

	if batch := s.feed.Read(after); !batch.Lost && len(batch.Events) == 0 {
		select {
		case <-batch.Changed:
		case <-time.After(maxWait):
		case <-ctx.Done():
		}
	}
	return s.feed.Read(after).encode(), nil
}

func (b Batch) encode() *gatewayv1.ReadFeedResponse {
	return &gatewayv1.ReadFeedResponse{Epoch: b.Start.Epoch, Offset: b.Start.Offset, Events: b.Events}
}

func (f *Feed) mergeEncoded(batch *gatewayv1.ReadFeedResponse) {
	f.merge(Position{Epoch: batch.GetEpoch(), Offset: batch.GetOffset()}, batch.GetEvents())
}

// Follow copies the feed that conn serves into f until ctx is done. It retries after errors, and logs
// the first error of each outage. f must come from NewCopy.
func (f *Feed) Follow(ctx context.Context, conn grpc.ClientConnInterface, log *slog.Logger) {
	client := gatewayv1.NewFeedServiceClient(conn)
	isFailing := false

	for ctx.Err() == nil {
		err := f.pull(ctx, client)
		if err != nil && !isFailing && ctx.Err() == nil {
			log.Warn("change events are delayed until the service is available", "error", err)
		}

		isFailing = err != nil
		if isFailing {
			_ = ctxtime.Sleep(ctx, retryDelay) // the loop checks ctx
		}
	}
}

func (f *Feed) pull(ctx context.Context, client gatewayv1.FeedServiceClient) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	end := f.End()
	batch, err := client.ReadFeed(ctx, &gatewayv1.ReadFeedRequest{Epoch: end.Epoch, Offset: end.Offset})
	if err != nil {
		return err
	}

	f.mergeEncoded(batch)
	return nil
}
