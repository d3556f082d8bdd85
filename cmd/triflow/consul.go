package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/hashicorp/consul/api"

	"github.com/triflow/triflow/pkg/rpc/discovery"
)

const (
	registerTimeout   = 5 * time.Second
	deregisterTimeout = time.Second
	// Registration is repeated so that it survives an agent losing its state.
	registerInterval = 30 * time.Second
)

// keepRegistered keeps a service registered in Consul until ctx is canceled. Errors are logged and
// retried, so an unavailable agent does not stop the service.
func keepRegistered(ctx context.Context, agent *api.Client, registration discovery.Registration, log *slog.Logger) error {
	retry := backoff.NewExponentialBackOff()
	retry.MaxInterval = registerInterval
	cleanup := func(context.Context) error { return nil }
	for ctx.Err() == nil {
		wait := registerInterval
		attemptCtx, cancel := context.WithTimeout(ctx, registerTimeout)
		deregister, err := discovery.Register(attemptCtx, agent, registration)
		cancel()
		if err != nil {
			wait = retry.NextBackOff()
			if ctx.Err() == nil {
				log.Warn("Consul registration failed, retrying", "error", err, "delay", wait)
			}
		} else {
			retry.Reset()
			cleanup = deregister
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}
	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deregisterTimeout)
	defer cancel()
	if err := cleanup(cleanupCtx); err != nil {
		log.Warn("Consul deregistration failed", "error", err)
	}
	return nil
}
