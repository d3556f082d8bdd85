package assembly

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/storage/search"
	"github.com/triflow/triflow/pkg/tenant"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// refSpan is a span in the reference implementation.
type refSpan struct {
	root                     bool
	service, name, user, err string
	kind                     tracev1.Span_SpanKind
	from, to                 int
}

// emptyUser is the user of a span whose attribute is present but empty.
const emptyUser = "(empty)"

// groupValue returns the span's value for a group key.
func (s *refSpan) groupValue(key string) string {
	switch key {
	case "service", "resource.service.name":
		return s.service
	case "operation":
		return s.name
	case "kind":
		return strings.ToLower(strings.TrimPrefix(s.kind.String(), "SPAN_KIND_"))
	case "status":
		return map[bool]string{true: "error", false: "unset"}[s.err != ""]
	case "time":
		return BaseTime().Add(time.Duration(s.from) * time.Millisecond).Truncate(time.Second).Format(time.RFC3339)
	case "duration":
		seconds := max(1e-9, float64(s.to-s.from)/1000)
		return fmt.Sprintf("%.6g", math.Exp2(math.Ceil(4*math.Log2(seconds))/4))
	case "span.user":
		return s.user
	}
	return s.err // event.exception.message
}

// refTrace is a trace in the reference implementation.
type refTrace struct {
	weight float64
	spans  []refSpan
}

func (rt *refTrace) bounds() (from, to int) {
	from, to = rt.spans[0].from, rt.spans[0].to
	for _, s := range rt.spans {
		from, to = min(from, s.from), max(to, s.to)
	}
	return from, to
}

func (rt *refTrace) has(pred func(refSpan) bool) bool { return slices.ContainsFunc(rt.spans, pred) }

func (rt *refTrace) failed() bool { return rt.has(func(s refSpan) bool { return s.err != "" }) }

// groupValue returns the trace's value for a group key.
func (rt *refTrace) groupValue(key string) string {
	from, to := rt.bounds()
	full := refSpan{service: rt.spans[0].service, name: rt.spans[0].name, from: from, to: to}
	if rt.failed() {
		full.err = "any"
	}

	switch key {
	case "service", "operation", "status", "time", "duration":
		return full.groupValue(key)
	}

	for _, s := range rt.spans { // root first
		if text := s.groupValue(key); text != "" {
			return text
		}
	}
	return ""
}

var refTraceGen = rapid.Custom(func(t *rapid.T) refTrace {
	k := refTrace{weight: float64(rapid.IntRange(1, 5).Draw(t, "weight"))}
	for i := range rapid.IntRange(1, 5).Draw(t, "spans") {
		from := rapid.IntRange(0, 3000).Draw(t, "from")
		k.spans = append(k.spans, refSpan{
			root: i == 0, service: rapid.SampledFrom([]string{"front", "cart"}).Draw(t, "service"), name: rapid.SampledFrom([]string{"get", "put"}).Draw(t, "name"),
			user: rapid.SampledFrom([]string{"", "ann", "bob", emptyUser}).Draw(t, "user"), err: rapid.SampledFrom([]string{"", "", "late", "lost"}).Draw(t, "error"),
			kind: tracev1.Span_SpanKind(rapid.IntRange(0, 5).Draw(t, "kind")), from: from, to: from + rapid.IntRange(0, 2000).Draw(t, "lasts"),
		})
	}
	return k
})

// store commits the trace as one or two fragments.
func (rt *refTrace) store(t *rapid.T, s tracestore.Store, number uint64) {
	var parts [][]byte
	cut := rapid.IntRange(0, len(rt.spans)-1).Draw(t, "cut")
	for i, part := range [][]refSpan{rt.spans[:cut], rt.spans[cut:]} {
		var request []*tracev1.ResourceSpans
		for j, ref := range part {
			n := uint64(i*cut + j + 1)
			sp := NewSpan(number, n, min(n-1, 1), ref.name, ref.kind, ref.from, ref.to)
			if ref.user != "" {
				WithAttrs(sp, StringAttr("user", strings.TrimPrefix(ref.user, emptyUser)))
			}
			if ref.err != "" {
				exception := &tracev1.Span_Event{Name: "exception", Attributes: []*commonv1.KeyValue{StringAttr("exception.message", ref.err)}}
				WithError(sp, "no").Events = []*tracev1.Span_Event{{Name: "retry"}, exception}
			}
			// On different hosts, the random times would be corrected as clock skew.
			spans := ServiceSpans(ref.service, sp)
			spans.Resource.Attributes = append(spans.Resource.Attributes, StringAttr("host.name", "node-1"))
			request = append(request, spans)
		}
		if len(part) > 0 {
			parts = append(parts, EncodeRequest(t, request...))
		}
	}

	for i, part := range parts {
		f := NewFragment(t, number, part, parts[:i]...)
		f.Summary.Proto.AdjustedCount = rt.weight
		require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{f}}))
	}
}

// formatGroup formats the statistics of a group.
func formatGroup(values []string, weight, failed float64, kept int, longest time.Duration) string {
	return fmt.Sprintf("%s: %g %g %d %v", strings.Join(values, ","), weight, failed, kept, longest)
}

// refCondition is a search that needs the outline of a trace, with its reference implementation.
type refCondition struct {
	query   string
	matches func(*refTrace) bool
}

var refConditions = []refCondition{
	{"", func(*refTrace) bool { return true }},
	{"status=error", (*refTrace).failed},
	{"status=ok", func(rt *refTrace) bool { return !rt.failed() }},
	{"root.service=cart root.operation=get", func(rt *refTrace) bool { return rt.spans[0].service == "cart" && rt.spans[0].name == "get" }},
	{`{ span:service = "cart" && name =~ "p.*" && kind != server && duration > 500ms }`, func(rt *refTrace) bool {
		return rt.has(func(s refSpan) bool {
			return s.service == "cart" && s.name == "put" && s.kind != tracev1.Span_SPAN_KIND_SERVER && s.to-s.from > 500
		})
	}},
}

// keep returns the traces that match.
func (c refCondition) keep(all []refTrace) (matching []refTrace) {
	for i := range all {
		if c.matches(&all[i]) {
			matching = append(matching, all[i])
		}
	}

	return matching
}

// testAggregation compares random aggregations with the reference implementation.
func testAggregation(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()

	number, all := uint64(1), []refTrace(nil)
	rapid.Check(t, func(t *rapid.T) {
		for range rapid.IntRange(0, 4).Draw(t, "more") {
			k := refTraceGen.Draw(t, "trace")
			k.store(t, s, number)
			number, all = number+1, append(all, k)
		}

		keys := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"service", "operation", "status", "time", "duration", "resource.service.name", "span.user", "event.exception.message", "kind"}), 0, 3, rapid.ID).Draw(t, "keys")
		q := tracestore.Query{
			Tenant:  tenant.Default,
			Service: rapid.SampledFrom([]string{"", "", "cart"}).Draw(t, "service"), Operation: rapid.SampledFrom([]string{"", "", "get"}).Draw(t, "operation"),
			MinDuration: time.Duration(rapid.SampledFrom([]int{0, 0, 1000}).Draw(t, "at least")) * time.Millisecond,
		}
		if rapid.IntRange(0, 3).Draw(t, "attribute") == 0 {
			q.Attributes = []tracestore.Attribute{{Key: "user", Value: "ann"}, {Key: "exception.message", Value: "lost"}}
		}
		if rapid.IntRange(0, 3).Draw(t, "bounded") == 0 {
			q.From, q.Until = BaseTime().Add(time.Second/2), BaseTime().Add(2*time.Second)
		}

		condition := rapid.SampledFrom(refConditions).Draw(t, "condition")
		parsed, err := search.ParseTraces(condition.query)
		require.NoError(t, err)

		q.Filters, q.Excluded = parsed.Filters, parsed.Excluded

		by := tracestore.Grouping{Step: time.Second, EmptyValue: emptyUser, Traces: !slices.Contains(keys, "kind") && rapid.Bool().Draw(t, "traces")}
		for _, key := range keys {
			k, err := tracestore.ParseGroupKey(key)
			require.NoError(t, err)

			by.Keys = append(by.Keys, k)
		}

		table, err := s.Aggregate(context.Background(), q, by)
		require.NoError(t, err)

		groups, other := table.Top(tracestore.MaxAggregateGroups)
		require.Zero(t, other.Kept)
		var got []string
		for _, r := range groups {
			got = append(got, formatGroup(by.Values(r.Key), r.Count, r.Failed, int(r.Kept), time.Duration(r.Max)))
		}

		want := referenceAggregate(condition.keep(all), &q, &by, keys)
		slices.Sort(got)
		slices.Sort(want)
		require.Equal(t, want, got)
	})
}

// referenceAggregate aggregates by brute force.
func referenceAggregate(all []refTrace, q *tracestore.Query, by *tracestore.Grouping, keys []string) (groups []string) {
	type group struct {
		values         []string
		weight, failed float64
		kept           int
		longest        int
	}
	sums := make(map[string]*group)
	add := func(text func(string) string, weight float64, failed bool, duration int) {
		var values []string
		for _, key := range keys {
			values = append(values, text(key))
		}

		g := sums[strings.Join(values, "\x00")]
		if g == nil {
			g = &group{values: values}
			sums[strings.Join(values, "\x00")] = g
		}

		g.weight, g.kept, g.longest = g.weight+weight, g.kept+1, max(g.longest, duration)
		if failed {
			g.failed += weight
		}
	}

	for i := range all {
		k := &all[i]
		from, to := k.bounds()
		matches := func(s refSpan) bool {
			matchesService := q.Service == "" || s.service == q.Service
			matchesOperation := q.Operation == "" || s.name == q.Operation
			return matchesService && matchesOperation
		}
		start := BaseTime().Add(time.Duration(from) * time.Millisecond)
		isTooShort := time.Duration(to-from)*time.Millisecond < q.MinDuration
		isOutOfRange := !q.From.IsZero() && (start.Before(q.From) || !start.Before(q.Until))
		if !k.has(matches) || isTooShort || isOutOfRange {
			continue
		}

		hasUser := k.has(func(s refSpan) bool { return s.user == "ann" })
		hasError := k.has(func(s refSpan) bool { return s.err == "lost" })
		if len(q.Attributes) > 0 && (!hasUser || !hasError) {
			continue
		}
		if by.Traces {
			add(k.groupValue, k.weight, k.failed(), to-from)
			continue
		}

		for _, s := range k.spans {
			if matches(s) {
				add(s.groupValue, k.weight, s.err != "", s.to-s.from)
			}
		}
	}

	for _, g := range sums {
		groups = append(groups, formatGroup(g.values, g.weight, g.failed, g.kept, time.Duration(g.longest)*time.Millisecond))
	}
	return groups
}
