package main

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/discovery"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// peerMemoryTimeout limits how long an unreachable process delays the list.
const peerMemoryTimeout = 2 * time.Second

// memoryServer implements MemoryService.
type memoryServer struct {
	gatewayv1.UnimplementedMemoryServiceServer
	process *process
	peers   map[string]*discovery.Members // by service; only a separate gateway has any
}

// connectGateway returns the gateway's connections by gRPC service name. They include MemoryService,
// which covers all discovered processes.
func (p *process) connectGateway() (func(fullName string) grpc.ClientConnInterface, error) {
	server := &memoryServer{process: p, peers: map[string]*discovery.Members{}}
	if p.members != nil {
		for _, service := range serviceNames() {
			members, err := p.members(service)
			if err != nil {
				return nil, err
			}

			server.peers[service] = members
		}
	}

	local := rpc.NewLocal(p.interceptors, rpcTimeout)
	gatewayv1.RegisterMemoryServiceServer(local, server)

	return func(fullName string) grpc.ClientConnInterface {
		if fullName == gatewayv1.MemoryService_ServiceDesc.ServiceName {
			return local.Conn()
		}
		return p.connFor(fullName)
	}, nil
}

// ListProcesses returns the memory of the peers and of this process.
func (s *memoryServer) ListProcesses(ctx context.Context, _ *gatewayv1.ListProcessesRequest) (*gatewayv1.ListProcessesResponse, error) {
	var all []*gatewayv1.ProcessMemory
	for _, service := range serviceNames() {
		if members := s.peers[service]; members != nil {
			addresses, _ := members.Addresses()
			for _, address := range addresses {
				all = append(all, &gatewayv1.ProcessMemory{Service: service, Address: address})
			}
		}
	}

	var calls sync.WaitGroup
	for i, peer := range all {
		calls.Go(func() {
			memory, err := s.readPeer(ctx, peer.GetAddress())
			if err != nil {
				peer.Error = status.Convert(err).Message()
				return
			}

			memory.Address = peer.GetAddress()
			all[i] = memory
		})
	}
	calls.Wait()

	return &gatewayv1.ListProcessesResponse{Processes: append(all, s.process.describeMemory())}, nil
}

func (s *memoryServer) readPeer(ctx context.Context, address string) (*gatewayv1.ProcessMemory, error) {
	ctx, cancel := context.WithTimeout(ctx, peerMemoryTimeout)
	defer cancel()

	conn, closeConn, err := s.process.dialAddress(address)
	if err != nil {
		return nil, err
	}

	resp, err := gatewayv1.NewMemoryServiceClient(conn).ListProcesses(ctx, &gatewayv1.ListProcessesRequest{})
	_ = closeConn() // fails only if it is already closed
	if err != nil {
		return nil, err
	}
	if len(resp.GetProcesses()) != 1 {
		return nil, errors.New("the address is not that of a single service")
	}
	return resp.GetProcesses()[0], nil
}

func (p *process) describeMemory() *gatewayv1.ProcessMemory {
	heap := readHeapStats()
	memory := &gatewayv1.ProcessMemory{
		Service: p.service, LimitBytes: p.limit.process, RuntimeBytes: heap.total, LiveBytes: heap.live,
		LimitTooSmall: p.memory.IsTooSmall(), Paused: p.isPaused(),
	}

	for _, u := range p.memory.Usage() {
		holder := &gatewayv1.MemoryHolder{Name: string(u.Holder), UsedBytes: u.UsedBytes}
		if u.ShareBytes != math.MaxInt64 {
			holder.ShareBytes = u.ShareBytes
		}

		memory.Holders = append(memory.Holders, holder)
	}
	return memory
}
