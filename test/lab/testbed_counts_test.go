//go:build linux

package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/lab/internal/harm"
	"github.com/triflow/triflow/test/lab/internal/sandbox"
)

// The nodes of the testbed's service graph.
const (
	storefront = "storefront"
	catalog    = "catalog"
	orders     = "orders"
	payments   = "payments"
	database   = "postgresql@db"
	cache      = "redis@cache"
)

// edge has an empty client for the load generator.
type edge struct{ client, server string }

type count struct{ total, errors int }

// counts is the traffic that a load caused, derived from the logs of k6 and nginx and not from telemetry.
type counts struct {
	// servers has the errors that a node returned, and edges the errors that the caller observed.
	servers    map[string]count
	edges      map[edge]count
	operations map[string]int
	// replicas has the number of requests by service and instance.
	replicas map[string]map[string]int64
}

// calls lists the calls of an operation by outcome. A timeout is a failure only for the caller.
type calls struct{ succeed, fail, timeOut []edge }

func callsByOperation() map[string]calls {
	entry := []edge{{"", storefront}}
	product := []edge{{storefront, catalog}, {catalog, cache}, {catalog, database}}
	charge := []edge{{storefront, orders}, {orders, payments}, {payments, database}}

	return map[string]calls{
		"product":         {succeed: slices.Concat(entry, product)},
		"unknown-product": {succeed: slices.Concat(entry, product)},
		"checkout":        {succeed: slices.Concat(entry, product, charge, []edge{{orders, database}})},
		"report":          {succeed: slices.Concat(entry, product, []edge{{storefront, orders}, {orders, database}, {orders, cache}})},
		"empty-card":      {succeed: product, fail: slices.Concat(entry, charge)},
		"tracking":        {fail: entry, timeOut: []edge{{storefront, orders}}},
	}
}

func countCalls(t *testing.T, results harm.Log) counts {
	c := counts{servers: map[string]count{}, edges: map[edge]count{}, operations: map[string]int{}}
	require.NotEmpty(t, results)

	for _, r := range results {
		require.Empty(t, r.Error, r.Operation)

		c.operations[r.Operation]++
		made := callsByOperation()[r.Operation]

		for _, e := range slices.Concat(made.succeed, made.fail, made.timeOut) {
			server, call := c.servers[e.server], c.edges[e]
			server.total++
			call.total++

			if slices.Contains(made.fail, e) {
				server.errors++
			}
			if !slices.Contains(made.succeed, e) {
				call.errors++
			}

			c.servers[e.server] = server
			c.edges[e] = call
		}
	}
	return c
}

func countReplicas(t *testing.T, box *sandbox.Sandbox) map[string]map[string]int64 {
	hosts, err := os.ReadFile(box.Path("run/hosts"))
	require.NoError(t, err)
	upstreams, err := os.ReadFile(box.Path("log/upstreams.log"))
	require.NoError(t, err)

	replicas := map[string]map[string]int64{storefront: {}, catalog: {}, orders: {}, payments: {}}

	for line := range strings.Lines(string(hosts)) {
		address, host, _ := strings.Cut(strings.TrimSpace(line), " ")
		if service, _, _ := strings.Cut(host, "-"); replicas[service] != nil {
			replicas[service][host] = int64(strings.Count(string(upstreams), address+":"))
		}
	}
	return replicas
}
