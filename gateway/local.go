package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pubsub"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// resyncInterval is how often watchers are told to reload. It bounds staleness when notifications
// from other processes are unavailable, as without Redis.
const resyncInterval = 5 * time.Second

// Kinds of pubsub.Change. Any other kind triggers a resync.
const (
	ChangedAnomaly     = "anomaly"
	ChangedIncident    = "incident"
	ChangedRemediation = "remediation"
)

func changeKind(c pubsub.Change) gatewayv1.ChangeKind {
	switch c.Kind {
	case ChangedAnomaly:
		return gatewayv1.ChangeKind_CHANGE_KIND_ANOMALY
	case ChangedIncident:
		return gatewayv1.ChangeKind_CHANGE_KIND_INCIDENT
	case ChangedRemediation:
		return gatewayv1.ChangeKind_CHANGE_KIND_REMEDIATION
	default:
		return gatewayv1.ChangeKind_CHANGE_KIND_RESYNC
	}
}

// localServer implements ConfigService and LiveService.
type localServer struct {
	gatewayv1.UnimplementedConfigServiceServer
	gatewayv1.UnimplementedLiveServiceServer
	settings []*gatewayv1.Setting
	changes  Watcher
}

// newLocalConns returns in-process connections to a localServer, keyed by service name.
func newLocalConns(settings []*gatewayv1.Setting, changes Watcher, interceptors *rpc.Interceptors) map[string]grpc.ClientConnInterface {
	o := &localServer{settings: settings, changes: changes}
	local := rpc.NewLocal(interceptors, time.Second)
	gatewayv1.RegisterConfigServiceServer(local, o)
	gatewayv1.RegisterLiveServiceServer(local, o)
	return map[string]grpc.ClientConnInterface{
		gatewayv1.ConfigService_ServiceDesc.ServiceName: local.Conn(),
		gatewayv1.LiveService_ServiceDesc.ServiceName:   local.Conn(),
	}
}

// GetConfig returns the active configuration.
func (srv *localServer) GetConfig(context.Context, *gatewayv1.GetConfigRequest) (*gatewayv1.GetConfigResponse, error) {
	return &gatewayv1.GetConfigResponse{Settings: srv.settings}, nil
}

// Watch sends every change, and RESYNC initially and periodically.
func (srv *localServer) Watch(_ *gatewayv1.WatchRequest, stream grpc.ServerStreamingServer[gatewayv1.WatchResponse]) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()

	changes := srv.changes.Watch(ctx)
	resync := time.NewTicker(resyncInterval)
	defer resync.Stop()

	event := &gatewayv1.WatchResponse{Kind: gatewayv1.ChangeKind_CHANGE_KIND_RESYNC}
	for {
		if err := stream.Send(event); err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		case <-resync.C:
			event = &gatewayv1.WatchResponse{Kind: gatewayv1.ChangeKind_CHANGE_KIND_RESYNC}
		case c, open := <-changes:
			if !open {
				return status.FromContextError(ctx.Err()).Err()
			}

			event = &gatewayv1.WatchResponse{Kind: changeKind(c), Id: c.ID}
		}
	}
}
