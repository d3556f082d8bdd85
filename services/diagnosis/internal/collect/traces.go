package collect

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

const (
	// Traces are sampled and cached in strata of this length, aligned to the Unix epoch.
	stratumLength = 10 * time.Second
	strataKind    = "traces"
	// maxTraces is divided equally among the strata that have data.
	maxTraces = 6144
	// A range of at least longRange has only longTraces, unless it has harmed requests to explain.
	longRange, longTraces = 35 * time.Minute, maxTraces / 4
	// The quota of a stratum is a power of two, so that it rarely changes. If minQuota would exceed
	// maxTraces, strata are skipped.
	minQuota, maxQuota = 8, 256
	// historyStrata is the history of a large system. Its traces are read only after it has a suspect, and each
	// stratum then delays a diagnosis.
	historyStrata = int(5 * time.Minute / stratumLength)
	// logMargin allows for clock skew and for the unknown duration of a trace without spans.
	logMargin = 5 * time.Second
)

// stratum is the sample of one stratum.
type stratum struct {
	traces []snapshot.Trace
	quota  int
	// validUntil, if set, is the latest time at which the spans and logs that were omitted did not exist yet.
	validUntil evidence.Time
	// logRange is the range that was searched for the logs of the traces.
	logRange evidence.Range
}

// activeStrata returns the starts of the strata in which a source has data. Spans are counted when
// they end, so the preceding window is included.
func (c *collection) activeStrata(source evidence.Source) map[evidence.Time]bool {
	starts := map[evidence.Time]bool{}
	for _, t := range c.input.ActiveWindows(source) {
		starts[floor(t-1, stratumLength)] = true
		starts[floor(t.Add(-eventtime.Step)-1, stratumLength)] = true
	}
	return starts
}

// planSample returns the strata to read and the number of traces for each, for a total of at most limit.
func planSample(active map[evidence.Time]bool, limit int) (starts []evidence.Time, quota int) {
	stride := max(0, len(active)-1)/(limit/minQuota) + 1
	for group := range slices.Chunk(slices.Sorted(maps.Keys(active)), stride) {
		starts = append(starts, group[len(group)-1])
	}

	for quota = maxQuota; quota*len(starts) > limit; {
		quota /= 2
	}
	return starts, quota
}

// isValidAt reports whether st has the spans that had ended at a time. The time 0 stands for all spans.
func (st stratum) isValidAt(t evidence.Time) bool {
	if t == 0 {
		return st.validUntil == 0
	}
	return st.logRange.End <= t && (st.validUntil == 0 || t <= st.validUntil)
}

// sampler reads strata. It stops calling a service after its first error.
type sampler struct {
	*collection
	quota int
	// until, if set, omits the spans that end later.
	until            evidence.Time
	traceErr, logErr error
}

func (c *collection) readTraces(ctx context.Context, withLogs map[evidence.Time]bool) {
	active := c.activeStrata(evidence.Spans)
	maps.Copy(active, withLogs)

	if len(c.Omitted) > 0 {
		c.reachesHarm = entriesReaching(c.input.Ledger, c.traced)
		c.limitHistory(active)
	}

	limit := maxTraces
	if c.Range.Duration() >= longRange && c.AttributesSince == 0 {
		limit = longTraces
	}

	starts, quota := planSample(active, limit)
	s := sampler{collection: c, quota: quota}

	if c.Replay {
		s.until = c.Range.End
	}

	// If the strata exceed the cache, each put would otherwise evict the one that is needed next.
	entries := make([]cacheEntry, len(starts))
	for i, start := range starts {
		entries[i] = c.cache.get(cacheKey{c.tenant, strataKind, start})
	}

	for i, entry := range entries {
		entries[i] = cacheEntry{} // a stratum that is read again must not be held twice

		if entry.value == nil && s.isDeferred(entry.key.start) {
			continue
		}

		for _, t := range s.update(ctx, entry) {
			if s.isRelevant(&t) && !t.IsSummary() {
				c.input.Traces = append(c.input.Traces, t)
			} else {
				c.input.OtherTraces = append(c.input.OtherTraces, t)
			}
		}
	}

	c.warn("Traces", s.traceErr)
	c.warn("The logs of traces", s.logErr)
}

// limitHistory removes the strata before the range, except for the last historyStrata and those of the baselines.
func (c *collection) limitHistory(active map[evidence.Time]bool) {
	starts := slices.Sorted(maps.Keys(active))
	beforeRange, _ := slices.BinarySearch(starts, c.Range.Start)

	for _, start := range starts[:max(0, beforeRange-historyStrata)] {
		if r := stratumRange(start); !slices.ContainsFunc(c.Baselines, r.Overlaps) {
			delete(active, start)
		}
	}
}

// isDeferred reports whether the stratum with a start is left to the next diagnosis; see FirstBaseline.
func (s *sampler) isDeferred(start evidence.Time) bool {
	return len(s.Omitted) > 0 && stratumRange(start).End <= s.AttributesSince
}

func stratumRange(start evidence.Time) evidence.Range {
	return evidence.Range{Start: start, End: start.Add(stratumLength)}
}

// update returns the current traces of the stratum of a cache entry.
func (s *sampler) update(ctx context.Context, entry cacheEntry) []snapshot.Trace {
	r := stratumRange(entry.key.start)
	st, _ := entry.value.(stratum)

	hasChanged := s.changed(evidencev1.Source_SOURCE_STORED_TRACES, r, entry.revision) || s.changed(evidencev1.Source_SOURCE_LOGS, st.logRange, entry.revision)
	isRead := st.quota != s.quota || hasChanged || !st.isValidAt(s.until)

	if isRead {
		st = s.read(ctx, r)
	}

	st.traces = s.summarizeOthers(st.traces)

	if s.traceErr == nil {
		st.traces = s.completeRelevant(ctx, r, st.traces)
	}

	// A trace that has changed without an update is sampled again.
	if !isRead && s.traceErr == nil && s.lacksSpans(st.traces) {
		return s.update(ctx, cacheEntry{key: entry.key, created: entry.created})
	}

	sizeBytes := 0

	for i := range st.traces {
		sizeBytes += st.traces[i].SizeBytes()
	}

	if isIncomplete := isRead && (s.traceErr != nil || s.logErr != nil); !isIncomplete {
		s.cache.put(entry, st, sizeBytes, s.updates.GetRevision())
	}

	return st.traces
}

// summarizeOthers returns traces, or a copy in which only the relevant ones have their spans.
func (s *sampler) summarizeOthers(traces []snapshot.Trace) []snapshot.Trace {
	if s.reachesHarm == nil {
		return traces
	}

	traces = slices.Clone(traces)

	for i := range traces {
		if t := &traces[i]; !t.IsSummary() && !s.isRelevant(t) {
			*t = t.Summarize()
		}
	}
	return traces
}

// completeRelevant returns the traces of a stratum, or a copy in which the relevant ones have their spans and, if the
// request needs them, their attributes.
func (s *sampler) completeRelevant(ctx context.Context, stratum evidence.Range, traces []snapshot.Trace) []snapshot.Trace {
	req := &evidencev1.SampleTracesRequest{Limit: int32(s.quota), WithAttributes: s.needsAttributes(stratum), Until: int64(s.until)}

	for i := range traces {
		t := &traces[i]
		lacksAttributes := req.GetWithAttributes() && !t.HasAttributes && len(t.Spans) > 0

		if (t.IsSummary() || lacksAttributes) && s.isRelevant(t) {
			id, _ := hex.DecodeString(t.ID) // encoded by package snapshot
			req.TraceIds = append(req.TraceIds, id)
		}
	}

	if len(req.TraceIds) == 0 {
		return traces
	}

	var out *evidencev1.SampleTracesResponse

	out, s.traceErr = call(ctx, "read sampled traces", s.clients.Traces.SampleTraces, req)
	traces = slices.Clone(traces)
	snapshot.SetSpans(traces, req, out.GetTraces())

	return traces
}

func (s *sampler) lacksSpans(traces []snapshot.Trace) bool {
	return slices.ContainsFunc(traces, func(t snapshot.Trace) bool { return t.IsSummary() && s.isRelevant(&t) })
}

// isRelevant reports whether t may concern a harm. A trace is selected by its entries alone, so that the sample of
// an entry stays unbiased.
func (s *sampler) isRelevant(t *snapshot.Trace) bool {
	if s.reachesHarm == nil {
		return true
	}

	hasEntry := false

	for i := range t.Spans {
		span := &t.Spans[i]
		if !snapshot.IsEntry(span) {
			continue
		}

		reaches, isEntry := s.reachesHarm[operation{service: span.Entity, name: span.Name}]
		if reaches {
			return true
		}

		hasEntry = hasEntry || isEntry || s.isOmitted(span.Entity)
	}
	return !hasEntry
}

func (s *sampler) needsAttributes(stratum evidence.Range) bool {
	return s.AttributesSince != 0 && stratum.End > s.AttributesSince
}

// read samples the stored traces, and fills the rest of the quota with traces known only from logs.
func (s *sampler) read(ctx context.Context, r evidence.Range) stratum {
	// If only some traces are relevant, it is cheaper to read those again.
	withAttributes := s.needsAttributes(r) && s.reachesHarm == nil

	var sample *evidencev1.SampleTracesResponse
	if s.traceErr == nil {
		req := &evidencev1.SampleTracesRequest{Range: toProto(r), Limit: int32(s.quota), WithAttributes: withAttributes, Until: int64(s.until)}
		sample, s.traceErr = call(ctx, "sample traces", s.clients.Traces.SampleTraces, req)
	}

	req, end := &evidencev1.ReadTraceLogsRequest{OthersRange: toProto(r)}, r.End
	for _, t := range sample.GetTraces() {
		req.TraceIds = append(req.TraceIds, t.GetId())
		for _, span := range t.GetSpans() {
			end = max(end, evidence.Time(t.GetStart()).Add(time.Duration(span.GetOffset()+span.GetDuration())))
		}
	}
	if !sample.GetMore() {
		req.MaxOthers = int32(s.quota - len(sample.GetTraces()))
	}

	logRange := evidence.Range{Start: r.Start.Add(-logMargin), End: end.Add(logMargin)}

	validUntil := evidence.Time(sample.GetNextEnd())
	if s.until != 0 && logRange.End > s.until {
		validUntil = s.until
		logRange.End = max(logRange.Start+1, s.until)
	}

	req.Range = toProto(logRange)
	var logs *evidencev1.ReadTraceLogsResponse
	if hasLogs := s.changed(evidencev1.Source_SOURCE_LOGS, logRange, 0); hasLogs && s.logErr == nil {
		logs, s.logErr = call(ctx, "read trace logs", s.clients.Logs.ReadTraceLogs, req)
	}

	traces := snapshot.NewTraces(sample.GetTraces(), logs)
	for i := range traces {
		traces[i].HasAttributes = withAttributes
	}
	return stratum{traces: traces, quota: s.quota, validUntil: validUntil, logRange: logRange}
}
