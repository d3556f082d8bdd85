package snapshot

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// templateTable numbers the templates that a snapshot uses.
type templateTable struct {
	stored  map[string]*logsv1.LogTemplate // by current and merged ID
	indexes map[*logsv1.LogTemplate]int
	used    []evidence.Template
}

func newTemplateTable(templates []*logsv1.LogTemplate) *templateTable {
	table := &templateTable{stored: map[string]*logsv1.LogTemplate{}, indexes: map[*logsv1.LogTemplate]int{}}
	for _, t := range templates {
		table.stored[t.GetId()] = t
		for _, id := range t.GetMergedIds() {
			table.stored[id] = t
		}
	}
	return table
}

// use returns the index of a template in used, or false if the template was evicted or deleted.
func (table *templateTable) use(id string) (int, bool) {
	t := table.stored[id]
	if _, ok := table.indexes[t]; !ok && t != nil {
		table.indexes[t] = len(table.used)
		table.used = append(table.used, evidence.Template{
			ID: t.GetId(), Entity: t.GetServiceId(), Text: t.GetTemplate(), Severity: int(t.GetMaxSeverityNumber()), Example: t.GetExample(),
		})
	}
	return table.indexes[t], t != nil
}

// currentID uses a template and returns its ID after merges.
func (table *templateTable) currentID(id string) string {
	if i, ok := table.use(id); ok {
		return table.used[i].ID
	}
	return id
}
