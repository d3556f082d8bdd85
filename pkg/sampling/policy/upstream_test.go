package policy_test

import (
	"context"
	"encoding/binary"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// upstreamSampler turns a random ID into the n-th candidate and reports whether it is sampled.
type upstreamSampler func(n uint64, t *id.Trace) bool

func lowHalf(t *id.Trace) uint64 { return binary.BigEndian.Uint64(t[8:]) }

func goSDK(ratio float64) upstreamSampler {
	s := sdktrace.TraceIDRatioBased(ratio)
	return func(_ uint64, t *id.Trace) bool {
		return s.ShouldSample(sdktrace.SamplingParameters{ParentContext: context.Background(), TraceID: [16]byte(*t)}).Decision == sdktrace.RecordAndSample
	}
}

// sampleBehind evaluates 2000 traces that passed the sampler with the threshold th.
func sampleBehind(t *testing.T, passes upstreamSampler, th string, policies ...string) (kept, estimated []float64) {
	var traces []policy.Trace
	var candidate id.Trace
	random := rand.NewChaCha8([32]byte{})
	for n := uint64(1); len(traces) < 2000; n++ {
		if random.Read(candidate[:]); passes(n, &candidate) {
			traces = append(traces, facts(t, &samplingv1.TraceFacts{TraceId: candidate.String(), IncomingThreshold: th, SpanCount: 1}))
		}
	}

	kept, estimated = make([]float64, len(policies)), make([]float64, len(policies))
	for i, text := range policies {
		set, err := policy.Read([]byte(text))
		require.NoError(t, err)

		for _, o := range compile(t, set).Evaluate(new(policy.State), testTime, traces) {
			if o.Keep {
				kept[i], estimated[i] = kept[i]+1, estimated[i]+o.Threshold.AdjustedCount()
			}
		}
	}
	return kept, estimated
}

const (
	tenPercent   = `policies: [{name: a, probabilistic: {ratio: 0.1}}]`
	proportional = `policies: [{name: a, probabilistic: {ratio: 0.1}, proportional: true}]`
	rateLimited  = `{policies: [{name: a, always: {}, budget: b}], budgets: [{name: b, spans_per_second: 100, burst: 2s}]}`
	adapted      = `{policies: [{name: a, always: {}, budget: b}], budgets: [{name: b, ratio: 0.1}], thresholds: [{policy: a, threshold: e666}]}`
)

func TestShareBehindSamplersWithoutThreshold(t *testing.T) {
	for name, passes := range map[string]upstreamSampler{
		"Go SDK 0.001": goSDK(0.001),
		"Go SDK 0.01":  goSDK(0.01),
		"Java":         func(_ uint64, t *id.Trace) bool { return math.Abs(float64(int64(lowHalf(t)))) < 0.002*math.MaxInt64 },
		"Python":       func(_ uint64, t *id.Trace) bool { return lowHalf(t) < math.MaxUint64/500 },
		"Jaeger":       func(_ uint64, t *id.Trace) bool { return lowHalf(t)&math.MaxInt64 < math.MaxInt64/500 },
		".NET":         func(_ uint64, t *id.Trace) bool { return t[0] == 0 || t[0] == 0xff },
		"JavaScript":   func(_ uint64, t *id.Trace) bool { return t[0]^t[4]^t[8]^t[12] == 0 },
		"erased th":    func(_ uint64, t *id.Trace) bool { return t[9] >= 0xf0 },
		"Collector hash_seed": func(_ uint64, t *id.Trace) bool {
			h := fnv.New32a()
			h.Write(append([]byte{22, 0, 0, 0}, t[:]...))
			return h.Sum32()%(1<<14) < 1<<10
		},
		"64 bits, low":  func(_ uint64, t *id.Trace) bool { clear(t[:8]); return true },
		"64 bits, high": func(_ uint64, t *id.Trace) bool { clear(t[8:]); return true },
		"sequential":    func(n uint64, t *id.Trace) bool { *t = id.Trace{14: byte(n >> 8), 15: byte(n)}; return true },
	} {
		for _, th := range []string{"", "0"} {
			kept, estimated := sampleBehind(t, passes, th, tenPercent, proportional, rateLimited, adapted)
			require.InEpsilonSlice(t, []float64{200, 200, 200, 200}, kept, 0.2, name)
			require.InEpsilonSlice(t, []float64{2000, 2000, 2000, 2000}, estimated, 0.2, name)
		}
	}
}

// Collector 0.161 keeps 191 of 2000 traces with th:e666, like the proportional policy.
func TestShareBehindConsistentSampler(t *testing.T) {
	for name, passes := range map[string]upstreamSampler{
		"consistent":        func(_ uint64, t *id.Trace) bool { return threshold.TraceIDRandomness(*t) >= 0xe666<<40 },
		"IDs contradict th": func(uint64, *id.Trace) bool { return true },
	} {
		kept, estimated := sampleBehind(t, passes, "e666", tenPercent, proportional, rateLimited)
		require.Equal(t, 2000.0, kept[0], name)
		require.InEpsilonSlice(t, []float64{200, 200}, kept[1:], 0.2, name)
		require.InEpsilonSlice(t, []float64{20000, 20000, 20000}, estimated, 0.2, name)
	}
}
