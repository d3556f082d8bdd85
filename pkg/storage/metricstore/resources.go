package metricstore

import (
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/updates"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// resourceWindow identifies an increment of entity.ItemsSeries.
type resourceWindow struct {
	resource *translate.Resource
	topic    string
	target   translate.Target
	end      int64
}

// resourceCounts holds the numbers of points that a batch stored.
type resourceCounts struct {
	points map[resourceWindow]*float64
	// The last entry used, which consecutive points usually share.
	window resourceWindow
	count  *float64
}

func (c *resourceCounts) add(p *translate.Point, st *stream) {
	w := resourceWindow{resource: p.Resource, topic: p.Topic(), end: eventtime.WindowEnd(p.Time)}
	if st.target != nil {
		w.target = *st.target
	}
	if w != c.window {
		if c.points[w] == nil {
			c.points[w] = new(float64)
		}

		c.window, c.count = w, c.points[w]
	}
	*c.count++
}

// countResources adds to entity.ItemsSeries. It skips resources beyond the series limit.
func (x *transaction) countResources(counts resourceCounts) {
	rows := x.tenant.derived.Begin(x.batch)
	x.otherRows = append(x.otherRows, rows)
	windows := updates.Windows{}
	for w, points := range counts.points {
		windows[w.end] = true
		r := w.resource.Entities().WithTopic(w.topic)
		if w.target != (translate.Target{}) {
			w.target.Apply(&r)
		}

		ls := labels.FromStrings(append(r.Labels(entity.Metrics), model.MetricNameLabel, entity.ItemsSeries)...)
		if x.activeStream(ls.Hash()) != nil || x.admit(ls.Hash(), classResources, w.resource.Service(), entity.ItemsSeries, 1, 1) != nil {
			rows.AddIncrement(ls, w.end, pointdb.Value{F: *points})
		}
	}
	x.recordUpdate(evidencev1.Source_SOURCE_METRICS, windows.Ranges())
}
