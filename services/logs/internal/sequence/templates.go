// Package sequence analyzes the order of log templates in traces and sessions. Mine finds frequent
// patterns in stored records, and a Monitor reports missing successors as records arrive.
package sequence

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/triflow/triflow/pkg/logmining/successor"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// Catalog lists the templates of one tenant.
type Catalog interface {
	ListTemplates(keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate
}

// templates is a snapshot of a catalog that is taken on first use.
type templates struct {
	catalog Catalog
	byID    map[successor.Template]template // includes merged IDs
}

type template struct {
	id  successor.Template
	row *logsv1.LogTemplate // nil if the template was evicted
}

func (ts *templates) lookup(id successor.Template) template {
	if ts.byID == nil {
		ts.byID = map[successor.Template]template{}
		for _, row := range ts.catalog.ListTemplates(func(*logsv1.LogTemplate) bool { return true }) {
			t := template{parseID(row.GetId()), row}
			ts.byID[t.id] = t
			for _, merged := range row.GetMergedIds() {
				ts.byID[parseID(merged)] = t
			}
		}
	}
	if t, ok := ts.byID[id]; ok {
		return t
	}
	return template{id: id}
}

func (ts *templates) current(id successor.Template) successor.Template { return ts.lookup(id).id }

func toTemplate(id [8]byte) successor.Template {
	return successor.Template(binary.BigEndian.Uint64(id[:]))
}

func parseID(text string) successor.Template {
	n, _ := strconv.ParseUint(text, 16, 64) // the catalog's IDs are valid
	return successor.Template(n)
}

func formatID(id successor.Template) string { return fmt.Sprintf("%016x", uint64(id)) }
