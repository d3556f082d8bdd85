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

// resyncEvery is how often a watcher is told to read again although nothing was heard: what changes in another
// process without word of it (without Redis) is then seen late, not never.
const resyncEvery = 5 * time.Second

// Kinds of change that the bus may tell of; any other makes watchers read all again.
const (
	ChangedIncident    = "incident"
	ChangedRemediation = "remediation"
)

// kind gives a change of the bus the contract's name.
func kind(c pubsub.Change) gatewayv1.ChangeKind {
	switch c.Kind {
	case ChangedIncident:
		return gatewayv1.ChangeKind_CHANGE_KIND_INCIDENT
	case ChangedRemediation:
		return gatewayv1.ChangeKind_CHANGE_KIND_REMEDIATION
	default:
		return gatewayv1.ChangeKind_CHANGE_KIND_RESYNC
	}
}

// own is what the gateway itself answers: the settings and live changes.
type own struct {
	gatewayv1.UnimplementedConfigServiceServer
	gatewayv1.UnimplementedLiveServiceServer
	settings []*gatewayv1.Setting
	changes  Watcher
}

// newOwn gives the connections to it, by service.
func newOwn(settings []*gatewayv1.Setting, changes Watcher, watch *rpc.Interceptors) map[string]grpc.ClientConnInterface {
	o := &own{settings: settings, changes: changes}
	local := rpc.NewLocal(watch, time.Second)
	gatewayv1.RegisterConfigServiceServer(local, o)
	gatewayv1.RegisterLiveServiceServer(local, o)
	return map[string]grpc.ClientConnInterface{
		gatewayv1.ConfigService_ServiceDesc.ServiceName: local.Conn(),
		gatewayv1.LiveService_ServiceDesc.ServiceName:   local.Conn(),
	}
}

// GetConfig lists every setting with its value in force.
func (o *own) GetConfig(context.Context, *gatewayv1.GetConfigRequest) (*gatewayv1.GetConfigResponse, error) {
	return &gatewayv1.GetConfigResponse{Settings: o.settings}, nil
}

// Watch sends RESYNC at the start and from time to time, and each change in between.
func (o *own) Watch(_ *gatewayv1.WatchRequest, stream grpc.ServerStreamingServer[gatewayv1.WatchResponse]) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	changes := o.changes.Watch(ctx)
	resync := time.NewTicker(resyncEvery)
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
			event = &gatewayv1.WatchResponse{Kind: kind(c), Id: c.ID}
		}
	}
}
