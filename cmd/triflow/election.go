package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/pkg/rpc/election"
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
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(id) == 0 {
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

// refuseReplicas fails, now or later, if another instance of a service is running although the
// service keeps its data in the data directory.
func (p *process) refuseReplicas(ctx context.Context, service string) error {
	var advice string
	switch service {
	case "anomaly":
		advice = "anomaly keeps its metric store in the data directory, even with --clickhouse, and supports only one instance"
	case "logs", "diagnosis", "remediation":
		if p.clickhouse != nil {
			return nil
		}
		advice = service + " supports only one instance on embedded storage; set --clickhouse on all instances to run replicas"
	default:
		return nil
	}
	lease, err := p.lease(service)
	if err != nil {
		return err
	}
	explain := func(err error) error {
		if err != nil {
			return fmt.Errorf("%w: %s", err, advice)
		}
		return nil
	}
	p.add(stageSampling, "lease", func(ctx context.Context) error { return explain(lease.KeepExclusive(ctx)) }, nil) // stops after the service
	return explain(lease.AcquireExclusive(ctx))
}
