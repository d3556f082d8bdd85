package api

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/id"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/query"
)

// maxLinkedTraces bounds the traces that linkFindings looks up.
const maxLinkedTraces = 16

// linkFindings reports the links to traces that do not exist. It omits those whose lookup fails.
func (srv *Server) linkFindings(ctx context.Context, r *query.Trace) []*assemblyv1.Finding {
	ctx, cancel := context.WithTimeout(ctx, decisionTimeout)
	defer cancel()
	var all []*assemblyv1.Finding
	seen := map[id.Trace]bool{r.Summary.ID(): true}
	for i := range int32(len(r.View.Entries)) {
		request, span := r.View.Span(i)
		for link := range request.Links(span) {
			target, _ := request.LinkTarget(link)
			if seen[target] || len(seen) > maxLinkedTraces {
				continue
			}

			seen[target] = true
			if _, err := srv.querier.StoredSummary(ctx, target); err == nil { // avoids reading its spans
				continue
			}
			if _, err := srv.readTrace(ctx, target.String()); status.Code(err) == codes.NotFound {
				all = append(all, &assemblyv1.Finding{
					Kind: assemblyv1.FindingKind_FINDING_KIND_MISSING_LINKED_TRACE, SpanId: r.View.Entries[i].ID.String(),
					Detail: r.View.Title(i) + ": linked " + status.Convert(err).Message(),
				})
			}
		}
	}
	return all
}
