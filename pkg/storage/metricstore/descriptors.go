package metricstore

import (
	"encoding/json"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/common/model"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

// describe stores the descriptor of a new stream if it has changed. The write is not part of the
// transaction, because the stream stays active if that fails.
func (x *transaction) describe(p *translate.Point) {
	t := x.tenant
	old := t.descriptors[p.Name()]
	if old == nil && len(t.descriptors) >= maxFamilies {
		return
	}
	d := p.Describe(old)
	if d == old {
		return
	}
	value, err := json.Marshal(d)
	if x.check(err) && x.check(x.store.kv.Set(append(tenantKey(keyDescriptor, t.name), p.Name()...), value, pebble.NoSync)) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.descriptors[p.Name()] = d
	}
}

func (s *Store) loadDescriptors(t *tenantStore) error {
	return s.scanKeys(tenantKey(keyDescriptor, t.name), func(name, value []byte) error {
		d := new(translate.Descriptor)
		t.descriptors[string(name)] = d
		return json.Unmarshal(value, d)
	})
}

// descriptor returns the descriptor of a series name and the suffix that the name adds to its
// family. A metric beyond maxFamilies is described as a gauge with its Prometheus name.
func (t *tenantStore) descriptor(name string) (d *translate.Descriptor, suffix string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, suffix := range []string{"", "_bucket", "_count", "_sum"} {
		if family, ok := strings.CutSuffix(name, suffix); ok && t.descriptors[family] != nil {
			return t.descriptors[family], suffix
		}
	}
	return &translate.Descriptor{Name: name, Type: model.MetricTypeGauge}, ""
}
