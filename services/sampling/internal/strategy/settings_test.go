package strategy

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	jaegerv2 "github.com/jaegertracing/jaeger-idl/proto-gen/api_v2"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/sampling/budget"
)

var start = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func parse(t testing.TB, text string) *Settings {
	t.Helper()

	s, err := Parse([]byte(text))
	require.NoError(t, err)
	return s
}

func responseJSON(t *testing.T, s *Settings, service string, probabilities Probabilities, now time.Time) string {
	t.Helper()

	raw, err := MarshalResponse(s.For(service, probabilities, now))
	require.NoError(t, err)
	out, err := json.Marshal(raw)
	require.NoError(t, err)
	return string(out)
}

func TestJaegerStrategiesFile(t *testing.T) {
	text, err := os.ReadFile("testdata/jaeger.json")
	require.NoError(t, err)
	s := parse(t, string(text))
	for service, want := range map[string]string{
		// Services inherit the default per-operation strategies.
		"limited": `{"strategyType":"RATE_LIMITING","rateLimitingSampling":{"maxTracesPerSecond":5},"operationSampling":{
			"defaultSamplingProbability":0.001,"defaultLowerBoundTracesPerSecond":5,"defaultUpperBoundTracesPerSecond":0,
			"perOperationStrategies":[{"operation":"/health","probabilisticSampling":{"samplingRate":0}}]}}`,
		"shop": `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":0.8},"operationSampling":{
			"defaultSamplingProbability":0.8,"defaultLowerBoundTracesPerSecond":0,"defaultUpperBoundTracesPerSecond":0,
			"perOperationStrategies":[{"operation":"/health","probabilisticSampling":{"samplingRate":0.2}},
			{"operation":"pay","probabilisticSampling":{"samplingRate":1}}]}}`,
		"any other": `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":0.5},"operationSampling":{
			"defaultSamplingProbability":0.5,"defaultLowerBoundTracesPerSecond":0,"defaultUpperBoundTracesPerSecond":0,
			"perOperationStrategies":[{"operation":"/health","probabilisticSampling":{"samplingRate":0}}]}}`,
	} {
		require.JSONEq(t, want, responseJSON(t, s, service, nil, start), service)
	}
}

func TestAbsentStrategiesAreOmitted(t *testing.T) {
	require.Equal(t, `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":1}}`, responseJSON(t, DefaultSettings(), "a", nil, start))
	require.Equal(t, `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":0.001}}`, responseJSON(t, parse(t, `{}`), "a", nil, start))
	limited := parse(t, `{"default_strategy": {"type": "ratelimiting", "param": 7}}`)
	require.Equal(t, `{"strategyType":"RATE_LIMITING","rateLimitingSampling":{"maxTracesPerSecond":7}}`, responseJSON(t, limited, "a", nil, start))
}

func TestEmptyOperationListHasDefaults(t *testing.T) {
	s := parse(t, `{"default_strategy": {"type": "probabilistic", "param": 0.1}, "adaptive": {"traces_per_second": 10, "min_traces_per_second": 0.1}}`)
	require.JSONEq(t, `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":0.1},"operationSampling":{
		"defaultSamplingProbability":0.1,"defaultLowerBoundTracesPerSecond":0.1,"defaultUpperBoundTracesPerSecond":0,"perOperationStrategies":[]}}`,
		responseJSON(t, s, "a", nil, start))

	probabilities := Probabilities{"a": {"x": .3, budget.OverflowKey: .2}}
	require.JSONEq(t, `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":0.2},"operationSampling":{
		"defaultSamplingProbability":0.2,"defaultLowerBoundTracesPerSecond":0.1,"defaultUpperBoundTracesPerSecond":0,
		"perOperationStrategies":[{"operation":"x","probabilisticSampling":{"samplingRate":0.3}}]}}`, responseJSON(t, s, "a", probabilities, start))
}

func TestBoostAppliesUntilExpiry(t *testing.T) {
	s := parse(t, `{
		"default_strategy": {"type": "probabilistic", "param": 0.1, "operation_strategies": [{"operation": "x", "type": "probabilistic", "param": 0.7}]},
		"service_strategies": [{"service": "limited", "type": "ratelimiting", "param": 3}],
		"boosts": [
			{"service": "cart", "probability": 0.5, "until": "2026-01-01T12:10:00Z"},
			{"service": "cart", "operation": "pay", "probability": 1, "until": "2026-01-01T12:20:00Z"},
			{"service": "limited", "probability": 0.9, "until": "2026-01-01T12:10:00Z"}
		]}`)
	probabilities := func(service string, after time.Duration) map[string]float64 {
		got := s.For(service, nil, start.Add(after))
		out := map[string]float64{"": got.OperationSampling.DefaultSamplingProbability}
		for _, o := range got.OperationSampling.PerOperationStrategies {
			out[o.Operation] = o.ProbabilisticSampling.SamplingRate
		}
		return out
	}
	require.Equal(t, map[string]float64{"": .5, "x": .7, "pay": 1}, probabilities("cart", 0))
	require.Equal(t, map[string]float64{"": .1, "x": .7, "pay": 1}, probabilities("cart", 10*time.Minute))
	require.Equal(t, map[string]float64{"": .1, "x": .7}, probabilities("cart", 20*time.Minute))
	require.Equal(t, map[string]float64{"": .1, "x": .7}, probabilities("other", 0))
	require.Equal(t, jaegerv2.SamplingStrategyType_PROBABILISTIC, s.For("limited", nil, start).StrategyType)
	require.Equal(t, jaegerv2.SamplingStrategyType_RATE_LIMITING, s.For("limited", nil, start.Add(time.Hour)).StrategyType)
}

func TestParseListsAllErrors(t *testing.T) {
	_, err := Parse([]byte(`{
		"default_strategy": {"type": "probabilistic", "param": 1.5},
		"service_strategies": [
			{"service": "", "type": "ratelimiting", "param": 0.5},
			{"service": "a", "type": "adaptive", "operation_strategies": [{"operation": "x", "type": "ratelimiting", "param": 1}, {"operation": "x"}]}
		],
		"adaptive": {"min_traces_per_second": -1},
		"boosts": [{"probability": 2}]}`))
	require.Error(t, err)
	require.Equal(t, []string{
		`default_strategy.param must be between 0 and 1, got 1.5`,
		`service_strategies[0].service must be non-empty and unique, got ""`,
		`service_strategies[0].param must be an integer between 0 and 2147483647, got 0.5`,
		`service_strategies[1].type must be probabilistic or ratelimiting, got "adaptive"`,
		`service_strategies[1].operation_strategies[0].type must be probabilistic, got "ratelimiting"`,
		`service_strategies[1].operation_strategies[1].operation must be non-empty and unique, got "x"`,
		`adaptive.traces_per_second must be positive, got 0`,
		`adaptive.min_traces_per_second must not be negative, got -1`,
		`boosts[0].service is required`,
		`boosts[0].probability must be greater than 0 and at most 1, got 2`,
		`boosts[0].until is required`,
	}, strings.Split(err.Error(), "\n"))

	for _, text := range []string{``, `[]`, `{} {}`, `{"default_strategie": {}}`, `{"boosts": [{"until": "tomorrow"}]}`} {
		_, err := Parse([]byte(text))
		require.Error(t, err, text)
	}
}

func FuzzParse(f *testing.F) {
	jaeger, err := os.ReadFile("testdata/jaeger.json")
	require.NoError(f, err)
	f.Add(string(jaeger), "shop")
	f.Add(`{"adaptive": {"traces_per_second": 1}, "boosts": [{"service": "a", "operation": "b", "probability": 1, "until": "2027-01-01T00:00:00Z"}]}`, "a")
	f.Fuzz(func(t *testing.T, text, service string) {
		s, err := Parse([]byte(text))
		if err != nil {
			return
		}

		got := s.For(service, Probabilities{service: {"x": .5}}, start)
		_, err = MarshalResponse(got)
		require.NoError(t, err)
		require.True(t, (got.ProbabilisticSampling == nil) != (got.RateLimitingSampling == nil))
		if got.OperationSampling == nil {
			return
		}

		fallback := &jaegerv2.OperationSamplingStrategy{ProbabilisticSampling: &jaegerv2.ProbabilisticSamplingStrategy{SamplingRate: got.OperationSampling.DefaultSamplingProbability}}
		for _, o := range append(got.OperationSampling.PerOperationStrategies, fallback) {
			require.True(t, o.ProbabilisticSampling.SamplingRate >= 0 && o.ProbabilisticSampling.SamplingRate <= 1, "%v", o)
		}
	})
}
