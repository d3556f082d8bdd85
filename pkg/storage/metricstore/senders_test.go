package metricstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestSendersHaveTheWindowsOfTheirIncrements(t *testing.T) {
	const length = 20 * time.Minute

	h := newHarness(t, 100)

	for service, interval := range map[string]time.Duration{"steady": eventtime.Step, "rare": 7 * time.Minute, "later": time.Hour} {
		series := &anomalyv1.IncrementSeries{Name: entity.ItemsSeries, Labels: map[string]string{"service_id": service}}
		for at := interval; at <= time.Hour; at += interval {
			series.Increments = append(series.Increments, &anomalyv1.Increment{Time: baseTime.Add(at).UnixMilli(), Count: 1})
		}

		h.add(series)
	}

	for _, step := range []time.Duration{eventtime.Step, 15 * time.Second, 5 * time.Minute} {
		senders, err := h.ReadSenders(h.ctx, summary.Range{Start: baseTime.UnixMilli(), End: baseTime.Add(length).UnixMilli()}, step)
		require.NoError(t, err)
		require.Len(t, senders, 2)

		for i, series := range h.read(entity.ItemsSeries, 0, length, step) {
			var want []int64
			for _, increment := range series.GetIncrements() {
				want = append(want, increment.GetTime())
			}

			assert.Equal(t, series.GetLabels()["service_id"], senders[i].Labels.Get("service_id"))
			assert.Equal(t, want, senders[i].Windows, step)
		}
	}
}

func TestFederatedTargetIsLocatedByItsLabels(t *testing.T) {
	const pod = "cart-7c9d5b6f4-k2x8q"

	h := newHarness(t, 100)
	h.write(batchOf(attrs{"service.name": "pods", "service.instance.id": "10.0.0.7:8080", "url.scheme": "http"}).
		gauge("up", time.Second, 1, attrs{"cluster": "prod", "namespace": "shop", "pod": pod}).
		gauge("upstream_connections", time.Second, 3, attrs{"cluster": "payments", "namespace": "shop", "pod": pod}))

	stored, err := h.ReadSenders(h.ctx, summary.Range{Start: baseTime.UnixMilli(), End: baseTime.Add(time.Minute).UnixMilli()}, eventtime.Step)
	require.NoError(t, err)
	require.Len(t, stored, 2)

	var resources []entity.Resource

	for _, s := range stored {
		r, _ := entity.FromLabels(s.Labels.Map())
		resources = append(resources, r)
	}

	index := entity.NewIndex(nil, resources)

	for _, r := range resources {
		found := index.Resolve(r)

		assert.Equal(t, "cart,namespace=shop", found.Service.ID())
		assert.Equal(t, "prod", found.Cluster)
		assert.Equal(t, pod, found.Instance)
		assert.Equal(t, "10.0.0.7", r.Replica())
	}
}
