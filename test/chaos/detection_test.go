//go:build linux

package chaos

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/internal/ctxtime"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

const repetitions = 3

// detector is a fault that must appear in /api/v1/ingestion/faults with the given class and kind.
type detector struct {
	class       ingestionv1.FaultClass
	kind, fault string
	// inject causes the fault, using a new service name. It may return a function that ends the fault.
	inject func(c *cluster, service string) (end func())
}

func detectors() []detector {
	return []detector{
		{ingestionv1.FaultClass_FAULT_CLASS_CRASH, "unreachable", "An assembly replica is killed", func(c *cluster, _ string) func() {
			p := c.target("assembly")
			p.Kill()
			return func() { c.start(p) }
		}},
		{ingestionv1.FaultClass_FAULT_CLASS_CRASH, "unreachable", "An assembly replica is paused", func(c *cluster, _ string) func() {
			p := c.target("assembly")
			require.NoError(c.t, p.Signal(syscall.SIGSTOP))
			return func() { require.NoError(c.t, p.Signal(syscall.SIGCONT)) }
		}},
		{ingestionv1.FaultClass_FAULT_CLASS_OMISSION, "gap", "A sender skips a batch", func(c *cluster, service string) func() {
			c.send(0, service, numbered(newSpan(0), service, 1))
			c.send(0, service, numbered(newSpan(0), service, 3))
			return nil
		}},
		{ingestionv1.FaultClass_FAULT_CLASS_TIMING, "clock", "A sender's clock is 5 min ahead", func(c *cluster, service string) func() {
			c.send(0, service, newSpan(5*time.Minute))
			return nil
		}},
		{ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, "validation", "A span has an invalid ID", func(c *cluster, service string) func() {
			invalid := newSpan(0)
			invalid.SpanId = make([]byte, 8)
			c.send(0, service, newSpan(0), invalid)
			return nil
		}},
		{ingestionv1.FaultClass_FAULT_CLASS_BYZANTINE, "contradiction", "Two instances receive different copies of a batch", func(c *cluster, service string) func() {
			for instance := range 2 {
				c.send(instance, service, numbered(newSpan(0), service, 1))
			}
			return nil
		}},
	}
}

// measureDetection prints the times from the injection of faults until the API reports them.
func measureDetection(c *cluster) {
	var rows []string
	defer func() { printTable("| Class | Fault | Minimum | Median | Maximum |\n|---|---|--:|--:|--:|", rows) }()

	addRow := func(class, fault string, times []time.Duration) {
		slices.Sort(times)
		rows = append(rows, fmt.Sprintf("| %s | %s | %.2f s | %.2f s | %.2f s |", class, fault, times[0].Seconds(), times[len(times)/2].Seconds(), times[len(times)-1].Seconds()))
		c.t.Log(rows[len(rows)-1])
	}
	for _, d := range detectors() {
		var times []time.Duration
		for range repetitions {
			begin := time.Now()
			end := d.inject(c, rand.Text()[:16])
			times = append(times, c.timeUntil(begin, 20*time.Millisecond, func(ctx context.Context) error { return c.checkReported(ctx, d, begin) }))
			if end != nil {
				// After a shorter fault, Consul could still remove the instance once it has recovered.
				c.timeUntil(begin, pollInterval, func(context.Context) error { return expect("partitions have moved", c.checkOwners() != nil, true) })
				end()
				c.awaitRecovery()
				c.await("reports to end", func() error {
					return expect("reported", c.checkReported(c.t.Context(), d, time.Now().Add(-2*time.Second)) == nil, false)
				})
			}
		}
		addRow(d.class.String(), d.fault, times)
	}

	incidents, plans := c.measureIncidents()
	addRow("Incident", "A third of an application's requests fail", incidents)
	addRow("Plan", "The same", plans)
}

// measureIncidents returns the times from the first failure of applications to their incidents and plans.
func (c *cluster) measureIncidents() (incidents, plans []time.Duration) {
	for i := range repetitions {
		w := c.startTenant(fmt.Sprint("application ", i), -5*time.Second)
		exists := func(count func(context.Context) (int, error)) func(context.Context) error {
			return func(ctx context.Context) error {
				n, err := count(ctx)
				return errors.Join(err, expect("count", n, 1))
			}
		}
		incidents = append(incidents, c.timeUntil(w.failFrom, 200*time.Millisecond, exists(w.countIncidents)))
		plans = append(plans, c.timeUntil(w.failFrom, 200*time.Millisecond, exists(w.countPlans)))
		require.NoError(c.t, w.stop())
	}
	return incidents, plans
}

// timeUntil returns the time from begin until check succeeds.
func (c *cluster) timeUntil(begin time.Time, interval time.Duration, check func(context.Context) error) time.Duration {
	ctx, cancel := context.WithTimeout(c.t.Context(), awaitTimeout)
	defer cancel()
	var err error
	for range ctxtime.TicksFromNow(ctx, interval) {
		if err = check(c.t.Context()); err == nil {
			break
		}
	}
	require.NoError(c.t, err)
	return time.Since(begin)
}

func (c *cluster) checkReported(ctx context.Context, d detector, since time.Time) error {
	var list ingestionv1.ListFaultsResponse
	if err := c.client.get(ctx, "", "/api/v1/ingestion/faults?class="+d.class.String(), &list); err != nil {
		return err
	}
	return expect(d.fault+": reported", slices.ContainsFunc(list.GetFaults(), func(f *ingestionv1.Fault) bool {
		return f.GetKind() == d.kind && f.GetLastTime().AsTime().After(since)
	}), true)
}

func (c *cluster) send(instance int, service string, spans ...*tracepb.Span) {
	_, err := c.client.export(c.t.Context(), instance, "", "/v1/traces", spansOf(service, spans...))
	require.NoError(c.t, err)
}

// newSpan returns a span with random IDs from a clock with the given offset.
func newSpan(offset time.Duration) *tracepb.Span {
	id, now := []byte(rand.Text()), uint64(time.Now().Add(offset).UnixNano())
	return &tracepb.Span{TraceId: id[:16], SpanId: id[16:24], Name: "work", StartTimeUnixNano: now - 1e6, EndTimeUnixNano: now}
}

// numbered makes s a batch of the SDK's span processor, in a stream that is derived from the service.
func numbered(s *tracepb.Span, service string, number int64) *tracepb.Span {
	integer := func(n int64) *commonpb.AnyValue {
		return &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: n}}
	}
	s.Attributes = []*commonpb.KeyValue{
		{Key: "triflow.sequence.stream", Value: stringValue(fmt.Sprintf("%x", service[:8]))},
		{Key: "triflow.sequence.first", Value: integer(number)},
		{Key: "triflow.sequence.count", Value: integer(1)},
	}
	return s
}
