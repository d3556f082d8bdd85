package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/rpc"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// newLocalConns returns in-process connections to the services that the gateway implements, keyed by
// service name.
func newLocalConns(settings []*gatewayv1.Setting, feeds Feeds, interceptors *rpc.Interceptors) map[string]grpc.ClientConnInterface {
	local := rpc.NewLocal(interceptors, time.Second)
	gatewayv1.RegisterConfigServiceServer(local, configServer{settings: settings})
	gatewayv1.RegisterLiveServiceServer(local, liveServer{feeds: feeds})
	return map[string]grpc.ClientConnInterface{
		gatewayv1.ConfigService_ServiceDesc.ServiceName: local.Conn(),
		gatewayv1.LiveService_ServiceDesc.ServiceName:   local.Conn(),
	}
}

// configServer implements ConfigService.
type configServer struct {
	gatewayv1.UnimplementedConfigServiceServer
	settings []*gatewayv1.Setting
}

// GetConfig returns the active configuration.
func (srv configServer) GetConfig(context.Context, *gatewayv1.GetConfigRequest) (*gatewayv1.GetConfigResponse, error) {
	return &gatewayv1.GetConfigResponse{Settings: srv.settings}, nil
}
