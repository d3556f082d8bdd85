package evidenceapi

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const maxTraceRecords = 1000

type record struct {
	time     int64
	number   uint64
	template drain.ID
	span     id.Span
}

// byTime orders records by time and then by number.
func byTime(a, b record) int {
	if c := cmp.Compare(a.time, b.time); c != 0 {
		return c
	}
	return cmp.Compare(a.number, b.number)
}

type recordsByTrace map[id.Trace][]record

func (srv *server) ReadTraceLogs(ctx context.Context, in *evidencev1.ReadTraceLogsRequest) (*evidencev1.ReadTraceLogsResponse, error) {
	var traces []id.Trace
	for _, t := range in.GetTraceIds() {
		if len(t) != len(id.Trace{}) {
			return nil, rpc.InvalidArgument("trace_ids", fmt.Sprintf("must have %d bytes each, got %d", len(id.Trace{}), len(t)))
		}

		traces = append(traces, id.Trace(t))
	}

	store, err := srv.records(ctx, tenant.FromContext(ctx))
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	out := &evidencev1.ReadTraceLogsResponse{}
	if store == nil {
		return out, nil
	}

	found, err := scanTraces(ctx, store, rangeQuery(in.GetRange()), traces)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	out.Traces = found.take(traces)
	others := found.startingIn(in.GetOthersRange())
	if n := min(len(others), int(in.GetMaxOthers())); n > 0 {
		out.Traces, out.OthersWeight = append(out.Traces, found.take(others[:n])...), float64(len(others))/float64(n)
	}
	return out, nil
}

// scanTraces returns the records of all traces or, if there are too many, of the required ones. It
// does not use an incomplete scan, whose traces would appear to skip log statements.
func scanTraces(ctx context.Context, store logstore.Reader, q logstore.Query, required []id.Trace) (recordsByTrace, error) {
	found := recordsByTrace{}
	add := func(r logstore.ScannedRecord) {
		if t := r.Record.Trace; !t.IsZero() {
			found[t] = append(found[t], record{r.Time, r.Number, r.Template, r.Record.Span})
		}
	}
	if complete, err := store.Scan(ctx, q, add); complete || err != nil {
		return found, err
	}
	clear(found)

	for _, q.Trace = range required {
		if _, err := store.Scan(ctx, q, add); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// take removes and converts the given traces.
func (m recordsByTrace) take(traces []id.Trace) (out []*evidencev1.TraceLogs) {
	for _, t := range traces {
		records := m[t]
		if len(records) == 0 {
			continue
		}
		delete(m, t)
		slices.SortFunc(records, byTime)
		logs := make([]*evidencev1.Log, min(len(records), maxTraceRecords))
		for i, r := range records[:len(logs)] {
			logs[i] = &evidencev1.Log{TemplateId: r.template.String(), SpanId: binary.BigEndian.Uint64(r.span[:]), TimeUnixNano: r.time}
		}

		out = append(out, &evidencev1.TraceLogs{TraceId: t[:], Logs: logs})
	}
	return out
}

// startingIn returns the traces whose first record is in r, ordered by the hash of their ID.
func (m recordsByTrace) startingIn(r *evidencev1.Range) (traces []id.Trace) {
	for t, records := range m {
		first := slices.MinFunc(records, byTime)
		start := first.time / int64(time.Millisecond)
		if start > r.GetStart() && start <= r.GetEnd() {
			traces = append(traces, t)
		}
	}
	slices.SortFunc(traces, func(a, b id.Trace) int { return cmp.Compare(xxhash.Sum64(a[:]), xxhash.Sum64(b[:])) })
	return traces
}
