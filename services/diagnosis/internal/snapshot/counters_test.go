package snapshot

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// The series of these tests have a point every 10 s, and new ones appear at appeared.
const appeared, ended = 300, 600

// cumulative returns a counter in the form of a gauge. It begins at total and rises by 1 per second.
func cumulative(r *resource, name string, attributes attrs, first, last int64, total float64) Series {
	s := series(evidencev1.Source_SOURCE_METRICS, &evidencev1.Series{Resource: r, Name: name, Attributes: attributes}, first, last, 10)
	s.Counts = nil
	for i := range s.Values {
		s.Values[i] = total + 10*float64(i)
	}
	return s
}

// rates returns the rate of 1 per second of an OTLP sum.
func rates(r *resource, name string, attributes attrs, first, step int64, total *float64) Series {
	in := &evidencev1.Series{Resource: r, Name: name, Attributes: attributes, Rate: true, InitialTotal: total}
	s := series(evidencev1.Source_SOURCE_METRICS, in, first, ended, step)
	s.Counts = nil
	return s
}

func TestCounterThatAppearsRoseFromZero(t *testing.T) {
	const (
		errors, throttled, usage = "client.connect_errors", "container_cpu_cfs_throttled_periods_total", "container_cpu_usage_seconds_total"
		oldPod, newPod           = "mail-5f6d7c8b9d-qq7zp", "mail-7d9f8b6c5d-x2x4z"
	)
	process := &resource{ServiceId: "web", Instance: "a", Version: "1"}
	small := proto.Float64(10)
	exports := series(evidencev1.Source_SOURCE_METRICS, &evidencev1.Series{Resource: process, Signal: "items"}, 10, ended, 10)
	container := func(name, pod, container string, first, last int64, total float64) Series {
		return cumulative(scraped("kubelet", "node-of-"+pod), name, attrs{"pod": pod, "namespace": "shop", "container": container, "id": "/" + pod}, first, last, total)
	}
	oldUsage := container(usage, oldPod, "app", 10, appeared, 500)

	for name, tt := range map[string]struct {
		series []Series
		// zeros is the instance that gets the zeros, if any.
		zeros string
	}{
		"sum":                    {series: []Series{exports, rates(process, errors, nil, appeared, 10, small)}, zeros: "a"},
		"gauge":                  {series: []Series{exports, cumulative(process, "connect_errors_total", nil, appeared, ended, 10)}, zeros: "a"},
		"sum with large total":   {series: []Series{exports, rates(process, errors, nil, appeared, 10, proto.Float64(5000))}},
		"gauge with large total": {series: []Series{exports, cumulative(process, "connect_errors_total", nil, appeared, ended, 5000)}},
		"truncated history":      {series: []Series{exports, rates(process, errors, nil, appeared, 10, nil)}},
		"sparse deltas":          {series: []Series{exports, rates(process, errors, nil, appeared, 100, proto.Float64(0))}},
		"harmless counter":       {series: []Series{exports, rates(process, "cache.refreshes", nil, appeared, 10, small)}},
		"new process":            {series: []Series{exports, rates(&resource{ServiceId: "web", Instance: "b", Version: "1"}, errors, nil, appeared, 10, small)}},
		"new version":            {series: []Series{exports, rates(&resource{ServiceId: "web", Instance: "a", Version: "2"}, errors, nil, appeared, 10, small)}},
		"other labels": {series: []Series{
			rates(process, errors, attrs{"node_id": "1"}, 10, 10, small),
			rates(process, errors, attrs{"node_id": "2"}, appeared, 10, small),
		}},
		"new limit":       {series: []Series{oldUsage, container(throttled, newPod, "app", appeared, ended, 10)}, zeros: oldPod},
		"resized pod":     {series: []Series{oldUsage, container(throttled, oldPod, "app", appeared, ended, 10)}, zeros: oldPod},
		"newly collected": {series: []Series{oldUsage, container(throttled, oldPod, "app", appeared, ended, 5000)}},
		"new sidecar":     {series: []Series{oldUsage, container(usage, newPod, "proxy", appeared, ended, 10)}},
		"predecessor had limit": {series: []Series{
			oldUsage,
			container(throttled, oldPod, "app", 10, appeared, 500),
			container(throttled, newPod, "app", appeared, ended, 10),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var zeros string
			for _, s := range build(t, Input{Series: tt.series}).Series {
				if s.Values[0] == 0 {
					zeros = s.Instance
					_, n := s.Bounds(evidence.Range{End: (appeared - 20) * 1000})
					require.Greater(t, n, 20)
					require.Zero(t, slices.Max(s.Values[:n]))
				}
			}

			require.Equal(t, tt.zeros, zeros)
		})
	}
}

func TestOverlayKeepsTheEarliestTotal(t *testing.T) {
	web := &resource{ServiceId: "web"}
	earlier := rates(web, "errors", nil, 10, 10, proto.Float64(1))
	later := rates(web, "errors", nil, appeared, 10, proto.Float64(2))

	require.Same(t, earlier.initialTotal, later.Overlay(earlier).initialTotal)
	require.Same(t, earlier.initialTotal, earlier.Overlay(later).initialTotal)
}

// After a gap, the first rate would count for two intervals.
func TestZerosContinueUntilTheFirstIncreaseFromZero(t *testing.T) {
	web := &resource{ServiceId: "web", Instance: "a"}
	older := rates(web, "cache.refreshes", nil, 10, 10, nil)
	errors := rates(web, "client.connect_errors", nil, appeared, 10, proto.Float64(0))

	got := build(t, Input{Series: []Series{older, errors}}).Series
	require.Len(t, got, 2)
	require.Equal(t, got[0].Times, got[1].Times)
}
