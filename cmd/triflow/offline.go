package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/triflow/triflow/cmd/triflow/internal/offline"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/services/diagnosis"
)

// runOffline is runInMemory for a finite input. Only diagnosis is configurable, so the settings of a
// server cannot forward telemetry or run playbooks.
func runOffline(ctx context.Context, cfg diagnosis.Config, stderr io.Writer, use func(context.Context, offline.Services) error) error {
	all := settings.Defaults[allCmd]()
	all.Diagnosis = cfg
	all.Assembly.TraceMaxWait = all.Assembly.TraceIdleTimeout // a root that the input lacks will not arrive

	// Parsing the embedded tables takes about as long as opening the stores, which mostly waits for the disk.
	var parsing sync.WaitGroup
	defer parsing.Wait()

	parsing.Go(func() { knowledge.Default() })
	parsing.Go(redact.Prepare)

	return runInMemory(ctx, all, make(chan struct{}), stderr, use)
}

// runInMemory calls use while all services run on a temporary directory and an in-memory network.
// Unless inputEnd is nil, the analysis waits for Services.StartAnalysis, which closes it.
func runInMemory(ctx context.Context, all allCmd, inputEnd chan struct{}, stderr io.Writer, use func(context.Context, offline.Services) error) (err error) {
	all.LogLevel = "error"
	all.Ingestion.Durability = "none"
	all.Ingestion.HTTP, all.Gateway.Listen = offline.OTLPAddress, offline.GatewayAddress
	all.Sampling.OpAMP = ""
	all.Sampling.RemoteGRPC = ""
	all.Sampling.RemoteHTTP = ""
	p, err := newProcess("all", all.commonFlags, stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	var network offline.Network
	p.listen = network.Listen
	p.inputEnd = inputEnd
	p.memory.IsShortLived = inputEnd != nil

	services, err := all.addServices(p)
	if err != nil {
		return err
	}
	if _, err := p.gateway(all.Gateway, nil); err != nil {
		return err
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()

	result := errors.New("stopped before the services were ready")
	err = p.run(ctx, func(ctx context.Context) {
		defer stop()

		client := network.Client()
		defer client.CloseIdleConnections()

		startAnalysis := func(ctx context.Context) error {
			defer close(inputEnd)
			return services.anomaly.EndInput(ctx)
		}

		result = use(ctx, offline.Services{Client: client, Flush: services.flush, StartAnalysis: startAnalysis})
	})
	return errors.Join(err, result)
}

// flush implements offline.Services.Flush.
func (s *telemetryServices) flush(ctx context.Context) error {
	if err := s.assembly.EndInput(ctx); err != nil {
		return fmt.Errorf("count spans: %w", err)
	}
	if err := s.logs.Flush(ctx); err != nil {
		return fmt.Errorf("count logs: %w", err)
	}

	return nil
}
