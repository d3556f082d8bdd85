package rca

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// serviceTree returns a binary tree of services with five metrics of 600 points each. During the
// returned range, faultyMetric is high in the last service, and that service and its callers are slow.
func serviceTree(services int, faultyMetric string) (*evidence.Snapshot, evidence.Range) {
	const start, points, latency = evidence.Time(1_700_000_000_000), 600, "http.server.request.duration"
	fault := evidence.Range{Start: start.Add(points / 2 * time.Second), End: start.Add(points * time.Second)}
	s := &evidence.Snapshot{Range: fault, Complete: fault.End}
	id := func(i int) string { return fmt.Sprintf("service-%04d", i) }
	slow := map[int]bool{}

	for i := services; i > 0; i /= 2 {
		slow[i] = true
	}

	random := rand.New(rand.NewPCG(1, 2))
	for i := 1; i <= services; i++ {
		s.Entities = append(s.Entities, evidence.Entity{ID: id(i), Kind: evidence.Service})
		if i > 1 {
			s.Edges = append(s.Edges, evidence.Edge{Caller: id(i / 2), Callee: id(i)})
		}

		for _, name := range []string{latency, "process.cpu.utilization", "process.memory.usage", "requests", "cache.shards"} {
			metric := evidence.Series{Entity: id(i), Source: evidence.Metrics, Name: name}
			for t := start.Add(time.Second); t <= fault.End; t = t.Add(time.Second) {
				value := 0.1 + random.Float64()/50
				if fault.Contains(t) && (name == latency && slow[i] || name == faultyMetric && i == services) {
					value += 0.8
				}

				metric.Times, metric.Values = append(metric.Times, t), append(metric.Values, value)
			}

			s.Series = append(s.Series, metric)
		}
	}
	return s, fault
}

func TestDiagnosisIsStableAsDataArrives(t *testing.T) {
	s, fault := serviceTree(5, "process.cpu.utilization")
	for elapsed := 12 * time.Second; elapsed <= time.Minute; elapsed += 6 * time.Second {
		d := Diagnose(s, evidence.Range{Start: fault.Start, End: fault.Start.Add(elapsed)}, "", Model{})
		require.Equal(t, "service-0005", d.Causes[0].Entity, elapsed)
	}
}

func TestDiagnoseService(t *testing.T) {
	s, fault := serviceTree(5, "process.cpu.utilization")
	require.Equal(t, "service-0005", Diagnose(s, fault, "service-0002", Model{}).Causes[0].Entity)
	require.False(t, affects(Diagnose(s, fault, "service-0003", Model{}), []string{"service-0003"}))
}

func BenchmarkDiagnose(b *testing.B) {
	for _, services := range []int{10, 100, 1000} {
		b.Run(fmt.Sprintf("services=%d/series=%d", services, 5*services), func(b *testing.B) {
			s, fault := serviceTree(services, "process.cpu.utilization")
			b.ReportAllocs()

			for b.Loop() {
				require.Equal(b, s.Entities[services-1].ID, Diagnose(s, fault, "", Model{}).Causes[0].Entity)
			}
		})
	}
}
