package main

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"

	"github.com/triflow/triflow/cmd/triflow/internal/memory"
	"github.com/triflow/triflow/cmd/triflow/internal/processapi"
	"github.com/triflow/triflow/gateway/fanout"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/discovery"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// serviceNames returns the services that have an internal gRPC API, ordered by default port.
func serviceNames() []string {
	return []string{"ingestion", "sampling", "assembly", "logs", "anomaly", "diagnosis", "remediation"}
}

// firstPort is the default gRPC port of the first entry in serviceNames.
const firstPort = 7401

// discoveryFlags configures service discovery in microservices mode.
type discoveryFlags struct {
	Discovery string            `name:"discovery" default:"static" enum:"static,consul" help:"Service discovery method: static (see --peer) or consul."`
	Consul    settings.URL      `name:"consul" default:"http://127.0.0.1:8500" help:"Address of the Consul agent." placeholder:"URL"`
	Peer      map[string]string `name:"peer" help:"gRPC target of a service for static discovery, such as dns:///host:port or static:///host:port,host:port. Defaults to the service's default port on 127.0.0.1." placeholder:"SERVICE=TARGET"`
}

// Validate rejects unknown service names.
func (f discoveryFlags) Validate() error {
	var errs []error
	for service := range f.Peer {
		if !slices.Contains(serviceNames(), service) {
			errs = append(errs, fmt.Errorf("--peer: unknown service %q, must be one of %s", service, strings.Join(serviceNames(), ", ")))
		}
	}
	return errors.Join(errs...)
}

// target returns the gRPC target of a service.
func (f discoveryFlags) target(service string) string {
	if f.Discovery == "consul" {
		return "consul:///" + consulName(service)
	}
	if t := f.Peer[service]; t != "" {
		return t
	}
	return fmt.Sprintf("static:///127.0.0.1:%d", firstPort+slices.Index(serviceNames(), service))
}

// isConfigured reports whether the service is discovered through Consul or an explicit --peer.
func (f discoveryFlags) isConfigured(service string) bool {
	return f.Discovery == "consul" || f.Peer[service] != ""
}

func consulName(service string) string { return "triflow-" + service }

// connect sets p.conn and p.members, and returns the result of consulClient. Connections are
// established on first use.
func (p *process) connect(n discoveryFlags) (*api.Client, error) {
	if p.internalTLS == nil {
		if err := n.checkPlaintextPeers(); err != nil {
			return nil, err
		}
	}

	agent, err := n.consulClient()
	if err != nil {
		return nil, err
	}

	resolvers := []resolver.Builder{discovery.NewStaticBuilder(), discovery.NewDNSBuilder(net.DefaultResolver)}
	if agent != nil {
		resolvers = append(resolvers, discovery.NewConsulBuilder(agent, p.log))
	}

	options := append(p.dialOptions(), grpc.WithResolvers(resolvers...), grpc.WithChainUnaryInterceptor(memory.LimitTraceReplies(p.memory.Budget)))
	conns := make(map[string]grpc.ClientConnInterface)
	for _, service := range serviceNames() {
		conn, err := rpc.Dial(n.target(service), rpcTimeout, options...)
		if err != nil {
			return nil, fmt.Errorf("peer %s: %w", service, err)
		}

		p.closers = append(p.closers, conn.Close)
		conns[service] = conn
	}

	conns["anomaly"] = p.connectToActive("anomaly", conns["anomaly"], conns["sampling"])
	p.conn = func(service string) grpc.ClientConnInterface { return conns[service] }
	p.members = func(service string) (*discovery.Members, error) {
		members, err := discovery.Watch(n.target(service), resolvers...)
		if err != nil {
			return nil, fmt.Errorf("peer %s: %w", service, err)
		}

		p.closers = append(p.closers, members.Close)
		return members, nil
	}
	return agent, nil
}

// enableIngestionFanout makes calls to ingestion query all instances and merge their responses.
func (p *process) enableIngestionFanout() error {
	members, err := p.members("ingestion")
	if err != nil {
		return err
	}

	direct := p.conn
	merged := fanout.New(direct("ingestion"), func() []string { addresses, _ := members.Addresses(); return addresses }, p.dialAddress)
	p.closers = append(p.closers, merged.Close)
	p.conn = func(service string) grpc.ClientConnInterface {
		if service == "ingestion" {
			return merged
		}
		return direct(service)
	}
	return nil
}

// dialOptions returns the options for mTLS between services, if it is enabled.
func (p *process) dialOptions() []grpc.DialOption {
	if p.internalTLS == nil {
		return nil
	}
	return []grpc.DialOption{grpc.WithContextDialer(p.internalTLS.Dial)}
}

// consulClient returns a Consul client, or nil if discovery is static.
func (f discoveryFlags) consulClient() (*api.Client, error) {
	if f.Discovery != "consul" {
		return nil, nil
	}
	if f.Consul.String() != string(f.Consul) { // the client would treat credentials as part of the host, and log them
		return nil, fmt.Errorf("consul must not contain credentials or a query, got %q; set CONSUL_HTTP_TOKEN or CONSUL_HTTP_AUTH", f.Consul)
	}

	cfg := api.DefaultConfig()
	cfg.Address = string(f.Consul)
	client, err := api.NewClient(cfg)
	if err != nil {
		return nil, fmt.Errorf("consul: %q: %w", f.Consul, err)
	}
	return client, nil
}

// connFor returns the connection for a gRPC service name such as triflow.logs.v1.LogsService.
func (p *process) connFor(fullName string) grpc.ClientConnInterface {
	_, rest, _ := strings.Cut(fullName, ".")
	service, _, _ := strings.Cut(rest, ".")
	return p.conn(service)
}

// connectGateway returns the gateway's connections by gRPC service name. They include MemoryService
// and DiskService, which cover all discovered processes.
func (p *process) connectGateway() (func(fullName string) grpc.ClientConnInterface, error) {
	server := p.processServer()
	if p.members != nil {
		for _, service := range serviceNames() {
			members, err := p.members(service)
			if err != nil {
				return nil, err
			}

			server.Peers = append(server.Peers, processapi.Peer{Service: service, Members: members})
		}
	}

	local := rpc.NewLocal(p.interceptors, rpcTimeout)
	server.Register(local)

	return func(fullName string) grpc.ClientConnInterface {
		switch fullName {
		case gatewayv1.MemoryService_ServiceDesc.ServiceName, gatewayv1.DiskService_ServiceDesc.ServiceName:
			return local.Conn()
		default:
			return p.connFor(fullName)
		}
	}, nil
}

// processServer returns a server that describes only this process.
func (p *process) processServer() *processapi.Server {
	return &processapi.Server{
		Memory: func() *gatewayv1.ProcessMemory { return p.memory.Describe(p.service) },
		Volume: func() *gatewayv1.Volume {
			if p.volume == nil {
				return nil
			}
			return p.volume.Describe(p.service)
		},
		Dial: p.dialAddress,
	}
}

// dialAddress connects to one specific instance, bypassing discovery.
func (p *process) dialAddress(address string) (grpc.ClientConnInterface, func() error, error) {
	conn, err := rpc.Dial("passthrough:///"+address, rpcTimeout, p.dialOptions()...)
	if err != nil {
		return nil, nil, err
	}
	return conn, conn.Close, nil
}

// advertisedAddress returns the host and port at which peers can reach a listener.
func advertisedAddress(addr net.Addr, advertise string) (host string, port int, err error) {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return "", 0, fmt.Errorf("listen: %v is not a TCP address", addr)
	}

	switch {
	case advertise != "":
		return advertise, tcp.Port, nil
	case tcp.IP.IsUnspecified():
		return "", 0, fmt.Errorf("--advertise is required when listening on the wildcard address %v", addr)
	default:
		return tcp.IP.String(), tcp.Port, nil
	}
}
