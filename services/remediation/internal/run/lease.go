package run

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	leaseTTL          = time.Minute
	maxLeaseNameBytes = 256
)

// Leases is the part of the lease client that a Runner uses.
type Leases interface {
	AcquireLease(context.Context, *samplingv1.AcquireLeaseRequest, ...grpc.CallOption) (*samplingv1.AcquireLeaseResponse, error)
	ReleaseLease(context.Context, *samplingv1.ReleaseLeaseRequest, ...grpc.CallOption) (*samplingv1.ReleaseLeaseResponse, error)
}

// leaseNames returns the leases of the plan. Sorting them prevents deadlocks.
func (e *execution) leaseNames() (names []string) {
	for _, s := range e.plan.GetSteps() {
		names = append(names, truncate.Prefix("remediation/"+s.GetTarget().GetLease(), maxLeaseNameBytes))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// leaseContext uses the default tenant, because tenants can share a target.
func leaseContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(tenant.NewContext(ctx, tenant.Default), peerTimeout)
}

// acquire acquires or renews the plan's leases.
func (e *execution) acquire(ctx context.Context) error {
	ctx, cancel := leaseContext(ctx)
	defer cancel()

	for _, name := range e.leaseNames() {
		if _, err := e.Leases.AcquireLease(ctx, &samplingv1.AcquireLeaseRequest{Name: name, Holder: e.plan.GetId(), Ttl: durationpb.New(leaseTTL)}); err != nil {
			return fmt.Errorf("acquire lease %s: %w", name, err)
		}
	}
	return nil
}

// release releases the plan's leases. If that fails, they expire.
func (e *execution) release(ctx context.Context) {
	ctx, cancel := leaseContext(ctx)
	defer cancel()

	for _, name := range e.leaseNames() {
		_, _ = e.Leases.ReleaseLease(ctx, &samplingv1.ReleaseLeaseRequest{Name: name, Holder: e.plan.GetId()})
	}
}

// checkMayChange renews the leases and returns nil if the target may be changed now.
func (e *execution) checkMayChange(ctx context.Context) error {
	if err := e.acquire(ctx); err != nil {
		return err
	}
	if err := e.runErr(); err != nil {
		return err
	}
	if e.Store.StopSwitch().GetStopped() {
		return errStopped
	}
	return nil
}
