package ingest

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/lineage"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// ResolveTemplates makes q filter and group by current templates. q.Templates may have merged IDs.
func (t *Tenant) ResolveTemplates(q *logstore.Query) {
	t.mu.Lock()
	defer t.mu.Unlock()

	tables, committed := make(map[string]lineage.Table, len(t.catalog.miners)), t.store.NextNumber()
	if t.shared != nil { // numbers do not follow the order of commits
		committed = math.MaxUint64
	}

	q.Templates = slices.Clone(q.Templates) // the queries of other tenants share the slice

	for service, m := range t.catalog.miners {
		tables[service] = m.lineage.Table()

		for i, template := range q.Templates {
			if found := m.lineage.Template(template); found != nil {
				q.Templates[i] = found.ID
				q.Merged = q.Merged || len(found.Aliases) > 0 || found.ID == tables[service].Other
			}
		}
	}

	q.Resolve = func(service string, stored drain.ID, number uint64) drain.ID {
		if number >= committed { // the tables may be older than the record
			return stored
		}

		table, ok := tables[service]
		if !ok {
			table = tables[overflowService]
		}
		return table.Resolve(stored, number)
	}
}

// SetTemplates sets the current template ID and text of records read from the store.
func (t *Tenant) SetTemplates(records ...*logsv1.LogRecord) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, r := range records {
		m := t.catalog.miners[r.GetServiceId()]
		if m == nil {
			m = t.catalog.miners[overflowService]
		}

		record, err := id.ParseTrace(r.GetId())
		var stored drain.ID
		if m == nil || err != nil || stored.UnmarshalText([]byte(r.GetTemplateId())) != nil {
			continue
		}

		if template := m.lineage.Template(m.lineage.Table().Resolve(stored, logstore.RecordNumber(record))); template != nil {
			r.TemplateId = template.ID.String()
			r.Template = template.Text()
		}
	}
}
