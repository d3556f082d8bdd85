package servicecmd

import (
	"context"
	"io"
	"strings"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Entities lists entities.
type Entities struct {
	rangeFlags
	Kind    string `default:"all" enum:"all,service,instance,version,host,workload,pod,container,database,queue,external" help:"Kind of entity: ${enum}."`
	Service string `help:"Include only the entities of the service with this name or ID."`
}

// Run prints one row per entity.
func (c Entities) Run(ctx context.Context, out io.Writer) error {
	kind := assemblyv1.EntityKind(assemblyv1.EntityKind_value["ENTITY_KIND_"+strings.ToUpper(c.Kind)])
	req := &assemblyv1.ListEntitiesRequest{Kind: kind, Service: c.Service, PageSize: 1000}
	req.Window, req.StartTime, req.EndTime = c.bounds()
	all, err := cli.AllPages(ctx, "entities", c.Assembly().ListEntities, req, &req.PageToken)
	if err != nil {
		return err
	}

	t := cli.Table{{"ENTITY", "SIGNALS", "FIRST SEEN", "LAST SEEN", "RELATIONS"}}
	for _, e := range all.GetEntities() {
		var relations []string
		for _, r := range e.GetRelations() {
			relations = append(relations, incidentreport.EnumWord(r.GetKind())+" "+r.GetEntityId())
		}
		t.Row(e.GetId(), strings.Join(e.GetSignals(), ","), incidentreport.FormatTime(e.GetFirstSeenTime()), incidentreport.FormatTime(e.GetLastSeenTime()), strings.Join(relations, "; "))
	}
	return c.Write(out, all, t.Format(""))
}
