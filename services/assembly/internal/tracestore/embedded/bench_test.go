package embedded

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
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
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Environment variables for BenchmarkStored: the number of spans (default 200,000) and a directory
// that is filled on first use and kept.
const storedSpans, storedDir = "STORED_SPANS", "STORED_DIR"

const (
	storedServices, storedOperations, storedUsers = 20, 8, 100_000
	// storedRate is in traces per second.
	storedRate = 1000
)

// traceTemplate is an encoded trace of 8 spans in 4 services with the offsets of its variable
// fields.
type traceTemplate struct {
	fragment             tracestore.Fragment
	traces, spans, times []int
	user, order          []int
}

func newTraceTemplate(tb testing.TB, rng *rand.Rand) *traceTemplate {
	const user, order = "U.......", "O..........."
	var parts []*tracev1.ResourceSpans
	root := rng.IntN(storedServices)
	for s := range 4 {
		var spans []*tracev1.Span
		for i := range 2 {
			n := uint64(s*2 + i + 1)
			sp := NewSpan(0x77777777, 0x5555555555555500+n, 0x5555555555555500+n-1, fmt.Sprintf("GET /api/v1/resource-%d", rng.IntN(storedOperations)), KindServer, 0, 1)
			if n == 1 {
				sp.ParentSpanId = nil
			}
			if rng.IntN(50) == 0 {
				WithError(sp, "connection reset by peer")
			}
			WithAttrs(sp, StringAttr("user.id", user), StringAttr("order.id", order), StringAttr("http.request.method", "GET"),
				StringAttr("url.path", fmt.Sprintf("/api/v1/resource/%d/part", rng.IntN(1000))), StringAttr("server.address", fmt.Sprintf("10.0.%d.%d", rng.IntN(4), rng.IntN(250))),
				StringAttr("user_agent.original", "Mozilla/5.0 (X11; Linux x86_64) Chrome"), StringAttr("network.protocol.version", "1.1"),
				StringAttr("http.response.status_code", fmt.Sprint(200+100*rng.IntN(4))), StringAttr("thread.name", fmt.Sprintf("worker-%d", rng.IntN(64))))
			spans = append(spans, sp)
		}

		part := ServiceSpans(fmt.Sprintf("service-%02d", (root+s*3)%storedServices), spans...)
		part.Resource.Attributes = append(part.Resource.Attributes, StringAttr("k8s.pod.name", fmt.Sprintf("pod-%d", rng.IntN(200))),
			StringAttr("host.name", fmt.Sprintf("node-%d", rng.IntN(50))), StringAttr("deployment.environment.name", "production"))
		parts = append(parts, part)
	}

	request := EncodeRequest(tb, parts...)
	m := &traceTemplate{fragment: NewFragment(tb, 0x77777777, request)}
	find := func(pattern []byte) (at []int) {
		for from := 0; ; from = at[len(at)-1] + 1 {
			i := bytes.Index(request[from:], pattern)
			if i < 0 {
				return at
			}

			at = append(at, from+i)
		}
	}
	trace := TraceID(0x77777777)
	m.traces, m.spans = find(trace[:]), find([]byte{0x55, 0x55, 0x55, 0x55, 0x55, 0x55, 0x55})

	for _, ms := range []int64{0, 1} {
		m.times = append(m.times, find(binary.LittleEndian.AppendUint64(nil, uint64(BaseTime().UnixNano()+ms*1e6)))...)
	}

	m.user, m.order = find([]byte(user)), find([]byte(order))
	return m
}

// instantiate returns trace number n.
func (m *traceTemplate) instantiate(rng *rand.Rand, n int) tracestore.Fragment {
	f := m.fragment
	f.Trace = storedTrace(n)
	f.Spans.Request = slices.Clone(f.Spans.Request)
	b := f.Spans.Request
	for _, at := range m.traces {
		copy(b[at:], f.Trace[:])
	}

	salt := rng.Uint64()
	for _, at := range m.spans {
		binary.LittleEndian.PutUint32(b[at:], uint32(salt))
		binary.LittleEndian.PutUint16(b[at+4:], uint16(salt>>32))
	}

	start := BaseTime().Add(time.Duration(n)*time.Second/storedRate - time.Duration(rng.IntN(3000))*time.Millisecond)
	duration := time.Duration(math.Exp(rng.NormFloat64()+3) * float64(time.Millisecond))
	for _, at := range m.times {
		binary.LittleEndian.PutUint64(b[at:], uint64(start.UnixNano()+rng.Int64N(int64(duration))))
	}

	for _, at := range m.user {
		copy(b[at:], storedUser(rng.IntN(storedUsers)))
	}

	for _, at := range m.order {
		copy(b[at:], storedOrder(n))
	}

	summary := proto.CloneOf(m.fragment.Summary.Proto)
	summary.TraceId, summary.StartTime, summary.Duration = f.Trace.String(), timestamppb.New(start), durationpb.New(duration)
	f.Summary = &model.TraceSummary{Proto: summary, Groups: m.fragment.Summary.Groups}
	for r := (codec.Reader{Buf: m.fragment.Summary.Outline}); len(r.Buf) > 0; {
		o := model.ReadOutline(&r, 0)
		f.Summary.Outline = append(binary.AppendUvarint(f.Summary.Outline, o.Group), o.Status<<3|o.Kind)
		f.Summary.Outline = binary.AppendVarint(f.Summary.Outline, rng.Int64N(int64(duration)))
		f.Summary.Outline = binary.AppendUvarint(f.Summary.Outline, rng.Uint64N(uint64(duration)))
	}
	return f
}

func storedTrace(n int) (t id.Trace) {
	rng := rand.NewPCG(uint64(n), 7)
	binary.BigEndian.PutUint64(t[:], rng.Uint64())
	binary.BigEndian.PutUint64(t[8:], rng.Uint64())
	return t
}

func storedUser(n int) string  { return fmt.Sprintf("U%07d", n) }
func storedOrder(n int) string { return fmt.Sprintf("O%011d", n) }

// fill stores traces in commits of 1,000.
func fill(b *testing.B, s tracestore.Store, traces int) {
	rng := rand.New(rand.NewPCG(1, 2))
	var templates []*traceTemplate
	for range 500 {
		templates = append(templates, newTraceTemplate(b, rng))
	}
	var storing time.Duration
	for n := 0; n < traces; {
		c := tracestore.Commit{Time: BaseTime().Add(time.Duration(n) * time.Second / storedRate)}
		for ; n < traces && len(c.Fragments) < 1000; n++ {
			c.Fragments = append(c.Fragments, templates[rng.IntN(len(templates))].instantiate(rng, n))
		}

		from := time.Now()
		require.NoError(b, s.Commit(context.Background(), &c))

		storing += time.Since(from)
	}
	b.Logf("write: %d ns/span", storing.Nanoseconds()/int64(traces*8))
}

// BenchmarkStored reports p50, p95 and p99 latencies of typical queries against a store on disk.
func BenchmarkStored(b *testing.B) {
	dir, traces := os.Getenv(storedDir), 200_000/8
	if dir == "" {
		dir = b.TempDir()
	}
	if n, err := strconv.Atoi(os.Getenv(storedSpans)); err == nil {
		traces = n / 8
	}

	open := func() tracestore.Store {
		s, err := openStored(dir)
		require.NoError(b, err)
		return s
	}
	s := open()
	if newest, err := s.Search(context.Background(), tracestore.Query{Tenant: tenant.Default, Limit: 1}); err != nil || len(newest.Traces) == 0 {
		require.NoError(b, err)
		fill(b, s, traces)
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
		b.Logf("disk: %d B/span", size/int64(traces*8))

		s = open()
	}
	defer s.Close()

	rng := rand.New(rand.NewPCG(3, 4))
	service := func() string { return fmt.Sprintf("service-%02d", rng.IntN(storedServices)) }
	operation := func() string { return fmt.Sprintf("GET /api/v1/resource-%d", rng.IntN(storedOperations)) }
	const failed = assemblyv1.StatusFilter_STATUS_FILTER_ERROR
	search := func(q func() tracestore.Query) func() int {
		return func() int {
			q := q()
			q.Limit = 20
			page, err := s.Search(context.Background(), q)
			require.NoError(b, err)
			return len(page.Traces)
		}
	}
	count := func(q func() tracestore.Query, by string, traces bool) func() int {
		keys := []tracestore.GroupKey(nil)
		for _, text := range strings.Fields(by) {
			k, err := tracestore.ParseGroupKey(text)
			require.NoError(b, err)

			keys = append(keys, k)
		}
		return func() int {
			table, err := s.Aggregate(b.Context(), q(), tracestore.Grouping{Traces: traces, Keys: keys, Step: time.Minute})
			require.NoError(b, err)

			groups, _ := table.Top(tracestore.MaxAggregateGroups)
			return len(groups)
		}
	}
	everything := func() tracestore.Query { return tracestore.Query{Tenant: tenant.Default} }
	minute := func() tracestore.Query {
		from := BaseTime().Add(time.Duration(rng.IntN(traces)) * time.Second / storedRate)
		return tracestore.Query{Tenant: tenant.Default, From: from, Until: from.Add(time.Minute)}
	}
	for _, c := range []struct {
		name string
		call func() int
	}{
		{"count spans by service", count(everything, "service", false)},
		{"count spans by service, operation, status", count(everything, "service operation status", false)},
		{"count spans of a service by time", count(func() tracestore.Query { return tracestore.Query{Tenant: tenant.Default, Service: service()} }, "time", false)},
		{"count traces by service", count(everything, "service", true)},
		{"count spans of a minute by address", count(minute, "span.server.address", false)},
		{"by id", func() int {
			_, spans, err := s.Trace(context.Background(), model.TraceKey{Tenant: tenant.Default, ID: storedTrace(rng.IntN(traces))})
			require.NoError(b, err)
			return len(spans)
		}},
		{"unknown id", func() int {
			_, err := s.Summary(context.Background(), model.TraceKey{Tenant: tenant.Default, ID: storedTrace(traces + rng.IntN(traces))})
			require.ErrorIs(b, err, tracestore.ErrNotFound)
			return 0
		}},
		{"newest", search(func() tracestore.Query { return tracestore.Query{Tenant: tenant.Default} })},
		{"service", search(func() tracestore.Query { return tracestore.Query{Tenant: tenant.Default, Service: service()} })},
		{"service, operation", search(func() tracestore.Query {
			return tracestore.Query{Tenant: tenant.Default, Service: service(), Operation: operation()}
		})},
		{"service, failed, in an hour", search(func() tracestore.Query {
			from := BaseTime().Add(time.Duration(rng.IntN(traces)) * time.Second / storedRate)
			return tracestore.Query{Tenant: tenant.Default, Service: service(), Status: failed, From: from, Until: from.Add(time.Hour)}
		})},
		{"service, slow", search(func() tracestore.Query {
			return tracestore.Query{Tenant: tenant.Default, Service: service(), MinDuration: 500 * time.Millisecond}
		})},
		{"user", search(func() tracestore.Query {
			return tracestore.Query{Tenant: tenant.Default, Attributes: []tracestore.Attribute{{Key: "user.id", Value: storedUser(rng.IntN(storedUsers))}}}
		})},
		{"order", search(func() tracestore.Query {
			return tracestore.Query{Tenant: tenant.Default, Attributes: []tracestore.Attribute{{Key: "order.id", Value: storedOrder(rng.IntN(traces))}}}
		})},
		{"unknown order", search(func() tracestore.Query {
			return tracestore.Query{Tenant: tenant.Default, Attributes: []tracestore.Attribute{{Key: "order.id", Value: storedOrder(traces + rng.IntN(traces))}}}
		})},
		{"service, status code, address", search(func() tracestore.Query {
			return tracestore.Query{Tenant: tenant.Default, Service: service(), Attributes: []tracestore.Attribute{{Key: "http.response.status_code", Value: "500"}, {Key: "server.address", Value: fmt.Sprintf("10.0.1.%d", rng.IntN(250))}}}
		})},
	} {
		b.Run(c.name, func(b *testing.B) {
			var took []float64
			found, cpu := 0, cpuTime()
			for b.Loop() {
				from := time.Now()
				found += c.call()
				took = append(took, time.Since(from).Seconds()*1000)
			}
			b.ReportMetric((cpuTime()-cpu).Seconds()*1000/float64(len(took)), "cpu-ms")
			slices.Sort(took)

			for _, p := range []int{50, 95, 99} {
				b.ReportMetric(took[len(took)*p/100], fmt.Sprintf("ms-p%d", p))
			}
			b.ReportMetric(float64(found)/float64(len(took)), "found")
		})
	}
}

// cpuTime returns the CPU time of the process, which is more stable under load than wall time.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func openStored(dir string) (tracestore.Store, error) {
	return Open(vfs.Default, dir, Options{Log: slog.New(slog.DiscardHandler)})
}
