package tracelogs

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/correlate"
	"github.com/triflow/triflow/pkg/membudget"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	// Margins around the spans in which each kind of match is searched.
	overlapMargin = 2 * time.Millisecond
	keywordMargin = 5 * time.Second
	idMargin      = time.Minute

	maxPerQuery   = 2000
	maxCandidates = 10_000
)

// queries returns the searches for candidates, most specific first.
func queries(trace id.Trace, spans []correlate.Span) []logstore.Query {
	all := []logstore.Query{{Trace: trace}, around(logstore.Query{Contains: trace.String()}, spans, idMargin)}
	for _, key := range []string{"trace_id", "traceId", "trace.id", "TraceId", "otelTraceID"} {
		all = append(all, logstore.Query{Attributes: []logstore.Attribute{{Key: key, Value: trace.String()}}})
	}
	if len(spans) == 0 {
		return all
	}

	services := byService(spans)
	for _, service := range slices.Sorted(maps.Keys(services)) {
		all = append(all, around(logstore.Query{Service: service}, services[service], overlapMargin))
	}
	return append(all, around(logstore.Query{}, spans, keywordMargin))
}

func byService(spans []correlate.Span) map[string][]correlate.Span {
	services := map[string][]correlate.Span{}
	for _, s := range spans {
		services[s.Service] = append(services[s.Service], s)
	}
	return services
}

// around limits q to the time of the spans, if there are any.
func around(q logstore.Query, spans []correlate.Span, margin time.Duration) logstore.Query {
	if len(spans) > 0 {
		start, end := extent(spans)
		q.From, q.Until = start.Add(-margin), end.Add(margin)
	}
	return q
}

// extent returns the earliest start and latest end of spans, which must not be empty.
func extent(spans []correlate.Span) (start, end time.Time) {
	start, end = spans[0].Start, spans[0].End
	for _, s := range spans[1:] {
		if s.Start.Before(start) {
			start = s.Start
		}
		if s.End.After(end) {
			end = s.End
		}
	}
	return start, end
}

// candidates returns the distinct results of the queries and whether no limit was reached.
func (f Finder) candidates(ctx context.Context, store logstore.Reader, all []logstore.Query) (records []*logsv1.LogRecord, complete bool, err error) {
	seen, complete := map[string]bool{}, true
	for _, q := range all {
		if ctx.Err() != nil || len(records) >= maxCandidates {
			return records, false, ctx.Err()
		}

		q.Limit, q.ScanLimit = maxPerQuery, f.ScanLimit
		page, err := store.Search(ctx, q)
		if err != nil {
			return nil, false, err
		}

		complete = complete && page.Cursor == ""
		for _, r := range page.Logs {
			if seen[r.GetId()] {
				continue
			}

			// The correlation keeps the text of the record a second time.
			if err := membudget.Hold(ctx, 2*logstore.RecordBytes(r)); err != nil {
				return nil, false, err
			}

			seen[r.GetId()] = true
			records = append(records, r)
		}
	}
	return records, complete, nil
}
