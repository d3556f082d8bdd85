package main

import (
	"context"
	"path/filepath"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/pkg/rpc/election"
	"github.com/triflow/triflow/pkg/rpc/feed"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// feedFile has the change feed of a service between a clean stop and the next start.
const feedFile = "change-feed"

// addFeed creates the change feed of a service of this process. On embedded storage, the feed
// continues after a clean restart. With ClickHouse, another instance may have made changes meanwhile.
func (p *process) addFeed(service, dir string) *feed.Feed {
	f := feed.New()
	p.feeds[service] = f
	if p.clickhouse != nil {
		return f
	}

	// Neither error stops the service, because watchers recover with a resync.
	path := filepath.Join(dir, feedFile)
	if err := f.Restore(path); err != nil {
		p.logger(service).Warn("failed to restore the change feed", "error", err)
	}

	p.add(stageAdmin, service+" feed", func(ctx context.Context) error {
		<-ctx.Done() // the service has stopped
		if err := f.Save(path); err != nil {
			p.logger(service).Warn("failed to save the change feed", "error", err)
		}
		return nil
	}, nil)
	return f
}

// serveFeedWhileActive makes a replica serve f, with a new epoch for each term. A standby forwards
// the calls to the active instance.
func serveFeedWhileActive(opts *election.Options, f *feed.Feed) {
	open := opts.Open

	opts.APIs = append(opts.APIs, &gatewayv1.FeedService_ServiceDesc)
	opts.Open = func(ctx context.Context, resign context.CancelCauseFunc) (election.Service, error) {
		f.Reset()

		s, err := open(ctx, resign)
		if err != nil {
			return nil, err
		}
		return serviceWithFeed{Service: s, feed: f}, nil
	}
}

type serviceWithFeed struct {
	election.Service
	feed *feed.Feed
}

// Register registers the APIs of the service and its feed.
func (s serviceWithFeed) Register(r grpc.ServiceRegistrar) {
	s.Service.Register(r)
	s.feed.Register(r)
}

// gatewayFeeds returns the feeds of the services of this process, and copies of the other feeds.
func (p *process) gatewayFeeds() gateway.Feeds {
	of := func(service string) *feed.Feed {
		if local := p.feeds[service]; local != nil {
			return local
		}

		copied := feed.NewCopy()
		p.add(stageAdmin, service+" feed", func(ctx context.Context) error {
			copied.Follow(ctx, p.conn(service), p.logger("gateway").With("peer", service))
			return nil
		}, nil)
		return copied
	}
	return gateway.Feeds{Incidents: of("diagnosis"), Remediations: of("remediation"), Anomalies: of("anomaly")}
}
