package collect

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

const (
	// Traces are sampled in strata of this length, aligned to the Unix epoch.
	stratumLength = 10 * time.Second
	// A stratum has up to baseQuota traces, which show who answers at an address and whether requests hang. Around harm
	// it has up to harmQuota, with their attributes, for examples and cohorts.
	baseQuota, harmQuota = 16, 64
	// maxStrata limits the strata of each quota. Beyond it, strata are skipped.
	maxStrata = 128
	// stratumBytes is the size of a stratum without its traces.
	stratumBytes = 256
)

// stratum is the sample of one stratum.
type stratum struct {
	key    stratumKey
	traces []snapshot.Trace // immutable
	// quota is 0 if the stratum has not been sampled.
	quota     int
	sizeBytes int
	// revision is the latest one at which the sample was known to be current.
	revision      uint64
	sampled, used time.Time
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

// readTraces sets the traces of the input. It stops calling the service after its first error.
func (c *collection) readTraces(ctx context.Context) {
	starts := slices.Sorted(maps.Keys(c.activeStrata(evidence.Spans)))
	healthy := len(slices.DeleteFunc(slices.Clone(starts), c.needsAttributes))
	starts = slices.Concat(planSample(starts[:healthy]), planSample(starts[healthy:]))

	// If not all strata can be kept, each put would otherwise evict the one that is needed next.
	strata := make([]stratum, len(starts))
	for i, start := range starts {
		strata[i] = c.opened.get(stratumKey{tenant: c.tenant, start: start})
	}

	var err error

	for i := range strata {
		st := &strata[i]

		if !c.isCurrent(st) {
			if err == nil {
				*st, err = c.sample(ctx, st.key)
			}
			if err != nil {
				continue
			}
		}

		st.revision = c.updates.GetRevision()
		c.opened.put(*st)
		c.input.Traces = append(c.input.Traces, st.traces...)
	}

	c.warn("Traces", err)
}

func stratumRange(start evidence.Time) evidence.Range {
	return evidence.Range{Start: start, End: start.Add(stratumLength)}
}

// until returns the time after which the spans that end are omitted, or 0.
func (c *collection) until() evidence.Time {
	if c.Replay {
		return c.Range.End
	}

	return 0
}

func (c *collection) isCurrent(st *stratum) bool {
	hasChanged := c.changed(evidencev1.Source_SOURCE_STORED_TRACES, stratumRange(st.key.start), st.revision)

	return st.quota >= c.quotaOf(st.key.start) && !hasChanged && st.isValidAt(c.until())
}

// needsAttributes reports whether the stratum with a start is near harm.
func (c *collection) needsAttributes(start evidence.Time) bool {
	return c.AttributesSince != 0 && stratumRange(start).End > c.AttributesSince
}

func (c *collection) quotaOf(start evidence.Time) int {
	if c.needsAttributes(start) {
		return harmQuota
	}

	return baseQuota
}

// sample opens the traces of a stratum.
func (c *collection) sample(ctx context.Context, key stratumKey) (stratum, error) {
	r, until := stratumRange(key.start), c.until()
	st := stratum{key: key, quota: c.quotaOf(key.start), sizeBytes: stratumBytes, sampled: c.opened.now(), end: r.End}

	out, err := call(ctx, "sample traces", c.clients.Traces.SampleTraces, &evidencev1.SampleTracesRequest{
		Range: toProto(r), Limit: int32(st.quota), WithAttributes: c.needsAttributes(key.start), Until: int64(until),
	})
	if err != nil {
		return stratum{}, err
	}

	st.traces = snapshot.NewTraces(out.GetTraces())
	st.validUntil = evidence.Time(out.GetNextEnd())

	for i := range st.traces {
		t := &st.traces[i]
		st.sizeBytes += t.SizeBytes()

		for j := range t.Spans {
			st.end = max(st.end, t.End(&t.Spans[j]))
		}
	}

	// Traces that have yet to begin are omitted too.
	if until != 0 && r.End > until {
		st.validUntil = until
		st.end = until
	}

	return st, nil
}
