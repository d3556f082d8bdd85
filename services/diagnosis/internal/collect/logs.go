package collect

import (
	"context"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"google.golang.org/protobuf/proto"
)

const (
	templatePage, maxTemplates = 1000, 10_000
	// Kubernetes events are read and cached in periods of this length.
	eventPeriod = time.Minute
)

// readTemplates is not cached, because new records change the text of old templates.
func (c *collection) readTemplates(ctx context.Context) error {
	for req := (&logsv1.ListTemplatesRequest{PageSize: templatePage}); len(c.input.Templates) < maxTemplates; {
		page, err := call(ctx, "list log templates", c.clients.Templates.ListTemplates, req)
		c.input.Templates = append(c.input.Templates, page.GetTemplates()...)
		req.PageToken = page.GetNextPageToken()
		if req.GetPageToken() == "" {
			return err
		}
	}
	return fmt.Errorf("only the %d most frequent were read", maxTemplates)
}

// readEvents reads the Kubernetes events of the periods that contain the given strata.
func (c *collection) readEvents(ctx context.Context, strata map[evidence.Time]bool) (err error) {
	periods := map[evidence.Time]bool{}
	for start := range strata {
		periods[floor(start, eventPeriod)] = true
	}

	for start := range periods {
		r, entry := evidence.Range{Start: start, End: start.Add(eventPeriod)}, c.cache.get(cacheKey{c.tenant, "events", start})
		out, ok := entry.value.(*evidencev1.ListKubernetesEventsResponse)
		if !ok || c.changed(evidencev1.Source_SOURCE_LOGS, r, entry.revision) {
			if out, err = call(ctx, "list events", c.clients.Logs.ListKubernetesEvents, &evidencev1.ListKubernetesEventsRequest{Range: toProto(r)}); err != nil {
				return err
			}
		}
		c.cache.put(entry, out, 2*proto.Size(out), c.updates.GetRevision())
		c.input.Events = append(c.input.Events, out.GetEvents()...)
		c.input.Watched.Edits = append(c.input.Watched.Edits, out.GetEdits()...)
		c.input.Watched.Problems = append(c.input.Watched.Problems, out.GetProblems()...)

		if invalid := out.GetInvalidReport(); invalid != "" {
			c.input.Warnings = append(c.input.Warnings, "A report of the Kubernetes watcher was ignored: "+invalid+".")
		}
		if out.GetTruncated() {
			c.input.Warnings = append(c.input.Warnings, "Kubernetes events are incomplete: the scan limit was reached.")
		}
	}
	return nil
}
