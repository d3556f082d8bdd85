package ingest

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/logstore/embedded"
)

// BenchmarkApply measures decoding and committing eight batches of 512 records to disk.
func BenchmarkApply(b *testing.B) {
	s := newIngester(b, testConfig(), vfs.Default, b.TempDir(), embedded.Options{}, newSink())
	st := defaultTenant(b, s).store
	var lines []string

	for i := range 512 {
		lines = append(lines, fmt.Sprintf("consumed message topic=orders partition=%d offset=%d lag=%d in %dms", i%8, i*977, i, i%50))
	}

	body := payload(b, "inventory", lines...)
	position := uint64(0)
	for b.Loop() {
		var jobs []job
		for range 8 {
			position++
			jobs = append(jobs, s.newJob(b.Context(), batch(position, received, body)))
			jobs[len(jobs)-1].digest = position // the payloads are equal
			for i := range lines {
				jobs[len(jobs)-1].lines[i].fingerprint.content += position << 32
			}
		}
		require.NoError(b, s.apply(b.Context(), jobs))
	}
	b.ReportMetric(float64(b.N*8*512)/b.Elapsed().Seconds(), "records/s")
	require.NoError(b, st.Close())
}

const million = 1 << 20

// BenchmarkMillion queries one million records spaced 1 ms apart. Run it with -benchtime 100x.
func BenchmarkMillion(b *testing.B) {
	s := newIngester(b, testConfig(), vfs.Default, b.TempDir(), embedded.Options{}, newSink())
	st := defaultTenant(b, s).store
	raw := fillMillion(b, s)
	all := logstore.Query{Limit: 100, ScanLimit: million}
	for name, draw := range map[string]func(q *logstore.Query, n int){
		"latest":          func(*logstore.Query, int) {},
		"service, errors": func(q *logstore.Query, n int) { q.Service, q.MinSeverity = benchService(n), 17 },
		"trace":           func(q *logstore.Query, n int) { q.Trace = benchTrace(n) },
		"user": func(q *logstore.Query, n int) {
			q.Attributes = []logstore.Attribute{{Key: "user.id", Value: fmt.Sprint("u", n%10_000)}}
		},
		"frequent text": func(q *logstore.Query, n int) { q.Contains = fmt.Sprintf("in %dms", n%50) },
		"rare text":     func(q *logstore.Query, n int) { q.Contains = fmt.Sprintf("offset=%d ", n) },
		"one minute": func(q *logstore.Query, n int) {
			q.From = received.Add(time.Duration(n) * time.Millisecond)
			q.Until = q.From.Add(time.Minute)
		},
	} {
		b.Run(name, func(b *testing.B) {
			reportCPUQuantiles(b, func(n int) {
				q := all
				draw(&q, n)
				page, err := st.Search(context.Background(), q)
				require.NoError(b, err)
				require.NotEmpty(b, page.Logs)
			})
		})
	}
	b.Run("histogram of all", func(b *testing.B) {
		reportCPUQuantiles(b, func(int) {
			table, err := st.Aggregate(b.Context(), logstore.Query{}, logstore.Grouping{Keys: []logstore.GroupKey{{Field: logstore.ByTime}, {Field: logstore.BySeverity}}, Step: time.Minute})
			require.NoError(b, err)

			_, sum := table.Top(0)
			require.EqualValues(b, million, sum.Kept)
		})

		_, size := st.Size()
		b.ReportMetric(float64(size)/million, "B/record")
		b.ReportMetric(float64(raw)/million, "input-B/record")
	})
	require.NoError(b, st.Close())
}

// reportCPUQuantiles invokes call with random record numbers and reports p50 and p95 CPU time.
func reportCPUQuantiles(b *testing.B, call func(n int)) {
	var durations []float64
	draw := rand.New(rand.NewPCG(1, 2))
	spent := func() int64 {
		var u syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return u.Utime.Nano() + u.Stime.Nano()
	}
	for b.Loop() {
		n, began := draw.IntN(million-60_000), spent()
		call(n)

		durations = append(durations, float64(spent()-began)/1e6)
	}
	slices.Sort(durations)
	b.ReportMetric(durations[len(durations)/2], "p50-cpu-ms")
	b.ReportMetric(durations[len(durations)*95/100], "p95-cpu-ms")
}

func benchService(n int) string { return fmt.Sprint("service-", n/512%16) }

// benchTrace returns an incompressible trace ID shared by eight consecutive records.
func benchTrace(n int) (t id.Trace) {
	binary.BigEndian.PutUint64(t[:], uint64(n/8+1)*0x9e3779b97f4a7c15)
	binary.BigEndian.PutUint64(t[8:], uint64(n/8+1)*0xd6e8feb86659fd93)
	return t
}

// fillMillion stores the records in batches of 512 and returns the total payload size.
func fillMillion(b *testing.B, s *Ingester) (raw int) {
	for n := 0; n < million; {
		var jobs []job
		for range 8 {
			var records []*otlplogsv1.LogRecord
			service := benchService(n)
			for ; len(records) < 512; n++ {
				trace, severity := benchTrace(n), otlplogsv1.SeverityNumber(9)
				if n%100 == 0 {
					severity = 17
				}

				records = append(records, &otlplogsv1.LogRecord{
					TimeUnixNano: uint64(received.UnixNano()) + uint64(n)*1e6, SeverityNumber: severity, TraceId: trace[:], SpanId: trace[4:12],
					Body: text(fmt.Sprintf("consumed message topic=orders partition=%d offset=%d lag=%d in %dms", n%8, n, n%100, n%50)),
					Attributes: []*commonv1.KeyValue{
						{Key: "user.id", Value: text(fmt.Sprint("u", n%10_000))},
						{Key: "code.function", Value: text("consume")},
						{Key: "http.route", Value: text(fmt.Sprintf("/orders/%d/items", n%20))},
					},
				})
			}

			payload := request(b, service, records...)
			raw += len(payload)
			jobs = append(jobs, s.newJob(b.Context(), batch(uint64(n), received.Add(time.Duration(n)*time.Millisecond), payload)))
		}
		require.NoError(b, s.apply(b.Context(), jobs))
	}
	return raw
}
