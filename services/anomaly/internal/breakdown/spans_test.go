package breakdown

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/spanseries"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// traffic describes the requests of one route and version in one window.
type traffic struct {
	route, version      string
	ok, failed, seconds float64
}

// record returns 50 windows with 10 % noise. fault modifies the last 10.
func record(fault func(*traffic)) (stored []*anomalyv1.IncrementSeries) {
	random := rand.New(rand.NewPCG(1, 2))
	noisy := func(x float64) float64 { return x * (1 + 0.1*random.NormFloat64()) }

	for window := int64(1); window <= 50; window++ {
		for i := range 6 {
			r := traffic{route: "abc"[i/2:][:1], version: "12"[i%2:][:1], ok: 50, seconds: []float64{0.01, 0.1, 0.5}[i/2]}
			if window > 40 {
				fault(&r)
			}

			for j, count := range []float64{noisy(r.ok), noisy(r.failed)} {
				status := []string{"STATUS_CODE_OK", "STATUS_CODE_ERROR"}[j]
				stored = append(stored, &anomalyv1.IncrementSeries{
					Labels:     map[string]string{spanseries.SpanName: r.route, spanseries.Version: r.version, spanseries.StatusCode: status},
					Increments: []*anomalyv1.Increment{{Time: window * 5000, Count: count, Distribution: &anomalyv1.Distribution{Sum: count * noisy(r.seconds)}}},
				})
			}
		}
	}
	return stored
}

func TestLocalizesSpanMetrics(t *testing.T) {
	const up, down = anomalyv1.Direction_DIRECTION_UP, anomalyv1.Direction_DIRECTION_DOWN
	for _, test := range []struct {
		name           string
		aggregation    aggregation
		direction      anomalyv1.Direction
		route, version string // empty matches all
		fault          func(*traffic)
		want           string
	}{
		{"errors in a combination", proportion, up, "a", "2", func(r *traffic) { r.failed = 9 }, "LOCALIZED map[service.version:2 span.name:a]"},
		{"errors everywhere", proportion, up, "", "", func(r *traffic) { r.failed = 9 }, "UNIFORM"},
		{"too few errors", proportion, up, "a", "2", func(r *traffic) { r.failed = 0.2 }, "INCONCLUSIVE"},
		{"slow route", mean, up, "b", "", func(r *traffic) { r.seconds *= 3 }, "LOCALIZED map[span.name:b]"},
		{"slowdown of the fastest route", mean, up, "a", "", func(r *traffic) { r.seconds *= 2 }, "LOCALIZED map[span.name:a]"},
		{"constant delay", mean, up, "", "", func(r *traffic) { r.seconds += 0.2 }, "UNIFORM"},
		{"constant delay in a version", mean, up, "", "2", func(r *traffic) { r.seconds += 0.2 }, "LOCALIZED map[service.version:2]"},
		{"slow new version", mean, up, "", "2", func(r *traffic) { r.version, r.seconds = "3", 3*r.seconds }, "LOCALIZED map[service.version:3]"},
		{"healthy new version", mean, up, "", "2", func(r *traffic) { r.version = "3" }, "INCONCLUSIVE"},
		{"route without traffic", sum, down, "c", "", func(r *traffic) { r.ok = 0 }, "LOCALIZED map[span.name:c]"},
		{"change in the other direction", sum, up, "c", "", func(r *traffic) { r.ok = 0 }, "INCONCLUSIVE"},
	} {
		t.Run(test.name, func(t *testing.T) {
			a := &anomalyv1.Anomaly{Direction: test.direction, StartTime: timestamppb.New(time.Unix(205, 0)), LastTime: timestamppb.New(time.Unix(250, 0))}
			stored := record(func(r *traffic) {
				matchesRoute := test.route == "" || test.route == r.route
				matchesVersion := test.version == "" || test.version == r.version
				if matchesRoute && matchesVersion {
					test.fault(r)
				}
			})
			before, during := periods(a, windowNanos)
			groups, err := spanTable(stored, test.aggregation, before, during)
			require.NoError(t, err)
			found, err := search([]table{groups, groups}, a)
			require.NoError(t, err)
			require.Len(t, found, 1)
			got := found[0].GetOutcome().String()
			for _, c := range found[0].GetCauses() {
				got += fmt.Sprint(" ", c.GetAttributes())
			}
			require.Equal(t, "LOCALIZATION_OUTCOME_"+test.want, got)
		})
	}
}

func TestGroupWithoutPointsIsNotEvidenceOfUniformChange(t *testing.T) {
	var normal, high summary
	normal.add(1, 1)
	high.add(9, 1)
	_, err := search([]table{{aggregation: mean, groups: []group{
		{attributes: map[string]string{"pod": "a"}, before: normal, during: high},
		{attributes: map[string]string{"pod": "late"}, before: normal},
	}}}, &anomalyv1.Anomaly{})
	require.ErrorIs(t, err, errNoAttributes)
}
