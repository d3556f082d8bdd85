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
	// A stratum has up to baseQuota traces, which show who answers at an address and whether requests hang. Around harm
	// it has up to harmQuota, with their attributes, for examples and cohorts.
	baseQuota, harmQuota = 16, 64
	// maxStrata limits the strata of each quota. Beyond it, strata are skipped.
	maxStrata = 128
	// historyStrata is the history of a large system. Its traces are read only after it has a suspect, and each
	// stratum then delays a diagnosis.
	historyStrata = int(5 * time.Minute / stratumLength)
)

// stratum is the sample of one stratum.
type stratum struct {
	traces []snapshot.Trace
	quota  int
	// end is the latest end of a span. validUntil, if set, is the latest time at which the spans that were omitted did not exist yet.
	end, validUntil evidence.Time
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

// planSample returns at most maxStrata of some sorted starts. It selects them by their time, so that a range that slides
// or grows keeps its strata.
func planSample(starts []evidence.Time) []evidence.Time {
	for stride := 2 * stratumLength; len(starts) > maxStrata; stride *= 2 {
		var kept []evidence.Time

		for i, start := range starts {
			if i == 0 || floor(start, stride) != floor(starts[i-1], stride) {
				kept = append(kept, start)
			}
		}

		starts = kept
	}

	return starts
}

// isValidAt reports whether st has the spans that had ended at a time. The time 0 stands for all spans.
func (st stratum) isValidAt(t evidence.Time) bool {
	if t == 0 {
		return st.validUntil == 0
	}
	return st.end <= t && (st.validUntil == 0 || t <= st.validUntil)
}

// sampler reads strata. It stops calling the service after its first error.
type sampler struct {
	*collection
	// until, if set, omits the spans that end later.
	until evidence.Time
	err   error
}

func (c *collection) readTraces(ctx context.Context) {
	active := c.activeStrata(evidence.Spans)

	if len(c.Omitted) > 0 {
		c.reachesHarm = entriesReaching(c.input.Ledger, c.traced)
		c.limitHistory(active)
	}

	s := sampler{collection: c}

	starts := slices.Sorted(maps.Keys(active))
	healthy := len(slices.DeleteFunc(slices.Clone(starts), func(start evidence.Time) bool { return s.needsAttributes(stratumRange(start)) }))
	starts = slices.Concat(planSample(starts[:healthy]), planSample(starts[healthy:]))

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

	c.warn("Traces", s.err)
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

// isDeferred reports whether the stratum with a start precedes the baseline of the harm in a large system.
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

	hasChanged := s.changed(evidencev1.Source_SOURCE_STORED_TRACES, r, entry.revision)
	isRead := st.quota < s.quotaOf(r) || hasChanged || !st.isValidAt(s.until)

	if isRead {
		st = s.read(ctx, r)
	}

	st.traces = s.summarizeOthers(st.traces)

	if s.err == nil {
		st.traces = s.completeRelevant(ctx, r, st.traces)
	}

	// A trace that has changed without an update is sampled again.
	if !isRead && s.err == nil && s.lacksSpans(st.traces) {
		return s.update(ctx, cacheEntry{key: entry.key, created: entry.created})
	}

	sizeBytes := 0

	for i := range st.traces {
		sizeBytes += st.traces[i].SizeBytes()
	}

	if isIncomplete := isRead && s.err != nil; !isIncomplete {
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
	req := &evidencev1.SampleTracesRequest{Limit: harmQuota, WithAttributes: s.needsAttributes(stratum), Until: int64(s.until)}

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

	out, s.err = call(ctx, "read sampled traces", s.clients.Traces.SampleTraces, req)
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

func (s *sampler) quotaOf(stratum evidence.Range) int {
	if s.needsAttributes(stratum) {
		return harmQuota
	}

	return baseQuota
}

// read samples the stored traces.
func (s *sampler) read(ctx context.Context, r evidence.Range) stratum {
	// If only some traces are relevant, it is cheaper to read those again.
	withAttributes := s.needsAttributes(r) && s.reachesHarm == nil

	st := stratum{quota: s.quotaOf(r), end: r.End}

	var sample *evidencev1.SampleTracesResponse
	if s.err == nil {
		req := &evidencev1.SampleTracesRequest{Range: toProto(r), Limit: int32(st.quota), WithAttributes: withAttributes, Until: int64(s.until)}
		sample, s.err = call(ctx, "sample traces", s.clients.Traces.SampleTraces, req)
	}

	st.traces = snapshot.NewTraces(sample.GetTraces(), withAttributes)
	st.validUntil = evidence.Time(sample.GetNextEnd())

	for i := range st.traces {
		for j := range st.traces[i].Spans {
			st.end = max(st.end, st.traces[i].End(&st.traces[i].Spans[j]))
		}
	}

	// Traces that have yet to begin are omitted too.
	if s.until != 0 && r.End > s.until {
		st.validUntil = s.until
		st.end = s.until
	}

	return st
}
