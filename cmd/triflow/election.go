package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/rpc/election"
	"github.com/triflow/triflow/pkg/storage/table"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// lease returns the lease of a service. The instance is identified by its data directory.
func (p *process) lease(service string) (*election.Lease, error) {
	dir, err := p.dir(service)
	if err != nil {
		return nil, err
	}

	path := filepath.Join(dir, "instance-id")
	id, err := os.ReadFile(path)
	isEmpty := err == nil && len(id) == 0
	if errors.Is(err, fs.ErrNotExist) || isEmpty {
		id = []byte(newNodeID())
		// Without the file, as on a full disk, a restart after a crash waits for the lease to expire.
		if err := os.WriteFile(path, id, 0o600); err != nil {
			p.log.Warn("failed to store the instance ID", "error", err)
		}
	} else if err != nil {
		return nil, fmt.Errorf("read instance ID: %w", err)
	}
	return &election.Lease{
		Client: samplingv1.NewLeaseServiceClient(p.conn("sampling")), Log: p.logger(service), Now: now, Service: service, ID: string(id),
	}, nil
}

// refuseReplicas fails, now or later, if another instance of a service is running although one of the
// two keeps its data in the data directory.
func (p *process) refuseReplicas(ctx context.Context, service string) error {
	if service == "ingestion" || service == "sampling" {
		return nil
	}

	partitioned := service == "assembly" || service == "logs"
	if p.clickhouse != nil && !partitioned { // see addReplica
		return nil
	}

	advice := service + " supports only one instance on embedded storage; set --clickhouse on all instances to run replicas"
	lease, err := p.lease(service)
	if err != nil {
		return err
	}

	keep := lease.KeepExclusive
	if p.clickhouse != nil {
		lease.ID = "replicas on ClickHouse"
		keep = lease.KeepShared
	}

	explain := func(err error) error {
		if err != nil {
			return fmt.Errorf("%w: %s", err, advice)
		}
		return nil
	}
	p.add(stageSampling, "lease", func(ctx context.Context) error { return explain(keep(ctx)) }, nil) // stops after the service
	return explain(lease.AcquireExclusive(ctx))
}

// addSingleton adds a service of which only one instance may run at a time. With ClickHouse, it is
// opened when the database is reachable and, in microservices mode, this instance holds the lease.
func (p *process) addSingleton(service string, apis []*grpc.ServiceDesc, open func(dir string, shared *table.Shared) (election.Service, error)) (rpcService, error) {
	dir, err := p.dir(service)
	if err != nil {
		return nil, err
	}

	p.addFeed(service, dir)
	if p.clickhouse == nil {
		s, err := open(dir, nil)
		if err != nil {
			return nil, err
		}
		p.add(stageWorkers, service, s.Run, nil)
		return s, nil
	}
	return p.addReplica(service, stageWorkers, election.Options{
		APIs: apis,
		Open: func(_ context.Context, resign context.CancelCauseFunc) (election.Service, error) {
			return open(dir, &table.Shared{DB: p.clickhouse, Log: p.logger(service), OnSuperseded: resign})
		},
	})
}

// addReplica adds an active or standby instance of a service that keeps its state in ClickHouse. It
// sets the options that are the same for all services.
func (p *process) addReplica(service string, s stage, opts election.Options) (_ rpcService, err error) {
	opts.Log, opts.Dial = p.logger(service), p.dialAddress
	opts.Retryable = func(err error) bool {
		return errors.Is(err, table.ErrUnavailable) || errors.Is(err, table.ErrSuperseded)
	}
	if p.rpcAddress != nil {
		if opts.Lease, err = p.lease(service); err != nil {
			return nil, err
		}
		if opts.Lease.Address, err = p.rpcAddress(); err != nil {
			return nil, err
		}

		serveFeedWhileActive(&opts, p.feeds[service])
	}

	replica := election.NewReplica(opts)
	p.add(s, service, func(ctx context.Context) error {
		err := replica.Run(ctx)
		if errors.Is(err, table.ErrSuperseded) {
			err = fmt.Errorf(`%w: only one "triflow all" can use a database; run the services separately for replicas`, err)
		}
		return err
	}, replica.Ready)
	set := instrument.NewSet(p.meter(service), "triflow."+service+".")
	active := set.Gauge("active", "", "1 on the active instance, 0 on a standby.")
	_, err = set.Observe(func(_ context.Context, o metric.Observer) error {
		var value int64
		if replica.IsActive() {
			value = 1
		}
		o.ObserveInt64(active, value)
		return nil
	})
	return replica, err
}

// connectToActive returns a connection to the active instance of a service. It uses discovered while
// none is known, as on embedded storage.
func (p *process) connectToActive(service string, discovered, sampling grpc.ClientConnInterface) grpc.ClientConnInterface {
	conn := election.NewConn(election.ConnOptions{
		Client: samplingv1.NewLeaseServiceClient(sampling), Log: p.log, Service: service, Discovered: discovered, Dial: p.dialAddress,
	})
	p.add(stageAdmin, "connection to "+service, conn.Run, nil) // stops after its users
	return conn
}

// forwardingAddress is like advertisedAddress, but replaces a wildcard with the address of the host
// name. In a container, that is the container's address.
func forwardingAddress(ctx context.Context, addr net.Addr, advertise string) (string, error) {
	host, port, err := advertisedAddress(addr, advertise)
	if err != nil {
		ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
		defer cancel()

		ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", hostname()) // err explains what to do
		for _, ip := range ips {
			if ip.IsGlobalUnicast() {
				host, port, err = advertisedAddress(addr, ip.String())
				break
			}
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), err
}
