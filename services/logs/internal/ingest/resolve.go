package ingest

import (
	"cmp"

	"github.com/triflow/triflow/pkg/logmining/drain"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// MergedTemplates maps the ID of each merged template to that of the template that replaced it.
// Records are stored with the ID they had at ingestion. The caller owns the result.
func (t *Tenant) MergedTemplates() map[drain.ID]drain.ID {
	t.mu.Lock()
	defer t.mu.Unlock()
	merged := map[drain.ID]drain.ID{}
	for _, m := range t.catalog.miners {
		for template := range m.All {
			for _, alias := range template.Aliases {
				merged[alias] = template.ID
			}
		}
	}
	return merged
}

// SetTemplates sets the current template ID and text of records read from the store.
func (t *Tenant) SetTemplates(records ...*logsv1.LogRecord) {
	t.mu.Lock()
	defer t.mu.Unlock()
	indexes := map[*miner]map[drain.ID]*drain.Template{}
	for _, r := range records {
		m := cmp.Or(t.catalog.miners[r.GetServiceId()], t.catalog.miners[overflowService])
		var stored drain.ID
		if m == nil || stored.UnmarshalText([]byte(r.GetTemplateId())) != nil {
			continue
		}
		if indexes[m] == nil {
			indexes[m] = m.index()
		}
		if template := indexes[m][stored]; template != nil {
			r.TemplateId, r.Template = template.ID.String(), template.Text()
		}
	}
}

// index returns the templates by their current and merged IDs.
func (m *miner) index() map[drain.ID]*drain.Template {
	index := make(map[drain.ID]*drain.Template, m.Len())
	for t := range m.All {
		index[t.ID] = t
		for _, alias := range t.Aliases {
			index[alias] = t
		}
	}
	return index
}
