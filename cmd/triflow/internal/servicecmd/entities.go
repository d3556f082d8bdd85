package servicecmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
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
	all := new(assemblyv1.ListEntitiesResponse)
	for {
		resp, err := c.assembly().ListEntities(ctx, connect.NewRequest(req))
		if err != nil {
			return fmt.Errorf("list entities: %w", err)
		}
		all.Entities = append(all.Entities, resp.Msg.GetEntities()...)
		if req.PageToken = resp.Msg.GetNextPageToken(); req.GetPageToken() == "" {
			break
		}
	}
	if c.JSON() {
		return c.Write(out, all, "")
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ENTITY\tSIGNALS\tFIRST SEEN\tLAST SEEN\tRELATIONS")
	for _, e := range all.GetEntities() {
		printEntity(w, e)
	}
	return w.Flush()
}

func printEntity(w io.Writer, e *assemblyv1.Entity) {
	var relations []string
	for _, r := range e.GetRelations() {
		relations = append(relations, cli.EnumWord(r.GetKind(), "RELATION_KIND_")+" "+r.GetEntityId())
	}
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", e.GetId(), strings.Join(e.GetSignals(), ","),
		e.GetFirstSeenTime().AsTime().Format(time.RFC3339), e.GetLastSeenTime().AsTime().Format(time.RFC3339), strings.Join(relations, "; "))
}
