package ingest

import (
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/logstore/embedded"
)

// Environment variables that set BenchmarkStored's record count and a directory reused across runs.
const storedRecords, storedDir = "STORED_LOGS", "STORED_LOGS_DIR"

const (
	storedServices = 20
	storedRate     = 1000 // records per second
	storedBatch    = 500
)

var storedLines = []string{
	"GET /api/v1/items/%[1]d 200 in %[2]dms", "consumed message topic=orders partition=%[2]d offset=%[1]d", "user %[1]d logged in from 10.0.%[2]d.7",
	"cache miss for key item:%[1]d", "SELECT * FROM orders WHERE id = %[1]d took %[2]dms", "payment of order %[1]d accepted by provider %[2]d",
	"connection to 10.0.%[2]d.9:5432 closed after %[1]d queries", "retry %[2]d of request %[1]d", "flushed %[1]d bytes to disk in %[2]dms", "heartbeat",
}

// storedAt returns the timestamp of record n.
func storedAt(n int) time.Time { return received.Add(time.Duration(n) * time.Second / storedRate) }

func storedTrace(n int) (t id.Trace) {
	rng := rand.NewPCG(uint64(n), 7)
	binary.BigEndian.PutUint64(t[:], rng.Uint64())
	binary.BigEndian.PutUint64(t[8:], rng.Uint64())
	return t
}

// storedRequest returns a batch from one service. Half the records belong to traces, about eight
// per trace.
func storedRequest(b *testing.B, rng *rand.Rand, n int) []byte {
	service := rng.IntN(storedServices)
	var records []*otlplogsv1.LogRecord
	for i := range storedBatch {
		severity, line := otlplogsv1.SeverityNumber_SEVERITY_NUMBER_INFO, fmt.Sprintf(storedLines[rng.IntN(len(storedLines))], rng.IntN(1e7), rng.IntN(200))
		if rng.IntN(100) == 0 {
			severity, line = otlplogsv1.SeverityNumber_SEVERITY_NUMBER_ERROR, "Connection refused: "+line
		}

		r := &otlplogsv1.LogRecord{
			TimeUnixNano: uint64(storedAt(n+i).UnixNano()) + rng.Uint64N(1e6), ObservedTimeUnixNano: uint64(storedAt(n+i).UnixNano()) + rng.Uint64N(1e9),
			SeverityNumber: severity, SeverityText: severity.String()[16:], Body: text(line),
			Attributes: append(attribute("thread.name", fmt.Sprint("worker-", rng.IntN(16))), attribute("code.function", fmt.Sprint("handle", rng.IntN(40)))...),
		}
		if rng.IntN(4) == 0 {
			r.Attributes = append(r.Attributes, attribute("user.id", fmt.Sprintf("U%06d", rng.IntN(100_000)))...)
		}
		if rng.IntN(2) == 0 {
			trace := storedTrace((n + rng.IntN(storedBatch)) / 16)
			r.TraceId, r.SpanId = trace[:], binary.BigEndian.AppendUint64(nil, rng.Uint64())
		}

		records = append(records, r)
	}

	resource := attribute("service.name", fmt.Sprintf("service-%02d", service))
	for _, key := range []string{"service.version", "host.name", "k8s.namespace.name", "k8s.node.name", "deployment.environment.name"} {
		resource = append(resource, attribute(key, fmt.Sprint(key, "-", service))...)
	}

	resource = append(resource, attribute("k8s.pod.name", fmt.Sprint("pod-", service, "-", rng.IntN(10)))...)
	request, err := proto.Marshal(&collectorv1.ExportLogsServiceRequest{ResourceLogs: []*otlplogsv1.ResourceLogs{{
		Resource:  &resourcev1.Resource{Attributes: resource},
		ScopeLogs: []*otlplogsv1.ScopeLogs{{Scope: &commonv1.InstrumentationScope{Name: "app"}, LogRecords: records}},
	}}})
	require.NoError(b, err)
	return request
}

// fill ingests records, eight batches per commit, and logs the cost per record.
func fill(b *testing.B, s *Ingester, records int) {
	rng := rand.New(rand.NewPCG(1, 2))
	cpu, position, bytes := time.Duration(0), uint64(0), 0
	for n := 0; n < records; {
		var payloads [][]byte
		for range 8 {
			payloads = append(payloads, storedRequest(b, rng, n))
			bytes += len(payloads[len(payloads)-1])
			n += storedBatch
		}

		from := cpuTime()
		var jobs []job

		for _, p := range payloads {
			position++
			jobs = append(jobs, s.newJob(b.Context(), batch(position, storedAt(n), p)))
		}
		require.NoError(b, s.apply(b.Context(), jobs))

		cpu += cpuTime() - from
	}
	b.Logf("per record: %d input bytes, %.2f µs CPU", bytes/records, cpu.Seconds()*1e6/float64(records))
}

// BenchmarkStored reports p50 and p95 query latency for a store on disk.
func BenchmarkStored(b *testing.B) {
	dir, records := os.Getenv(storedDir), 100_000
	if dir == "" {
		dir = b.TempDir()
	}
	if n, err := strconv.Atoi(os.Getenv(storedRecords)); err == nil {
		records = n
	}
	var in *Ingester
	open := func() logstore.Store {
		in = newIngester(b, testConfig(), vfs.Default, dir, embedded.Options{}, newSink())
		return defaultTenant(b, in).store
	}
	s := open()
	if n, _ := s.Size(); n == 0 {
		fill(b, in, records)
		require.NoError(b, s.Close())

		size := int64(0)
		require.NoError(b, filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
			if err == nil && !e.IsDir() {
				info, err := e.Info()
				size += info.Size()
				return err
			}
			return err
		}))
		b.Logf("%d bytes on disk per record", size/int64(records))

		s = open()
	}
	defer s.Close()

	rng := rand.New(rand.NewPCG(3, 4))
	scan := 1_000_000
	service := func() string { return fmt.Sprintf("service-%02d", rng.IntN(storedServices)) }
	hour := func(q logstore.Query) logstore.Query {
		q.From = storedAt(rng.IntN(records))
		q.Until = q.From.Add(time.Hour)
		return q
	}
	search := func(q func() logstore.Query) func() int {
		return func() int {
			q := q()
			q.Limit, q.ScanLimit = 100, scan
			page, err := s.Search(context.Background(), q)
			require.NoError(b, err)
			return len(page.Logs)
		}
	}
	count := func(q func() logstore.Query, by string) func() int {
		g := logstore.Grouping{Step: time.Minute}
		for _, key := range strings.Fields(by) {
			k, err := logstore.ParseGroupKey(key)
			require.NoError(b, err)

			g.Keys = append(g.Keys, k)
		}
		return func() int {
			table, err := s.Aggregate(b.Context(), q(), g)
			require.NoError(b, err)

			rows, _ := table.Top(logstore.MaxGroups)
			return len(rows)
		}
	}

	for _, c := range []struct {
		name string
		call func() int
	}{
		{"newest", search(func() logstore.Query { return logstore.Query{} })},
		{"service", search(func() logstore.Query { return logstore.Query{Service: service()} })},
		{"service, errors, in an hour", search(func() logstore.Query { return hour(logstore.Query{Service: service(), MinSeverity: 17}) })},
		{"trace", search(func() logstore.Query { return logstore.Query{Trace: storedTrace(rng.IntN(records / 16))} })},
		{"missing trace", search(func() logstore.Query { return logstore.Query{Trace: storedTrace(records + rng.IntN(records))} })},
		{"user", search(func() logstore.Query {
			return logstore.Query{Attributes: []logstore.Attribute{{Key: "user.id", Value: fmt.Sprintf("U%06d", rng.IntN(100_000))}}}
		})},
		{"frequent text", search(func() logstore.Query { return logstore.Query{Contains: "refused"} })},
		{"missing text", search(func() logstore.Query { return logstore.Query{Contains: "no such text"} })},
		{"count an hour by time and severity", count(func() logstore.Query { return hour(logstore.Query{}) }, "time severity")},
		{"count a service by time and severity", count(func() logstore.Query { return logstore.Query{Service: service()} }, "time severity")},
		{"count all by service", count(func() logstore.Query { return logstore.Query{} }, "service")},
	} {
		b.Run(c.name, func(b *testing.B) {
			var durations []float64
			found, cpu := 0, cpuTime()
			for b.Loop() {
				from := time.Now()
				found += c.call()
				durations = append(durations, time.Since(from).Seconds()*1000)
			}
			b.ReportMetric((cpuTime()-cpu).Seconds()*1000/float64(len(durations)), "cpu-ms")
			slices.Sort(durations)

			for _, p := range []int{50, 95} {
				b.ReportMetric(durations[len(durations)*p/100], fmt.Sprintf("ms-p%d", p))
			}
			b.ReportMetric(float64(found)/float64(len(durations)), "found")
		})
	}
}

// cpuTime returns the process's CPU time, which is more stable under load than wall time.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
