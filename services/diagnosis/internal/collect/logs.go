package collect

import (
	"context"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

const (
	templatePage, maxTemplates = 1000, 10_000
	// eventPeriod is the shortest time for which Kubernetes events are read.
	eventPeriod = time.Minute
)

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
func (c *collection) readEvents(ctx context.Context, strata map[evidence.Time]bool) error {
	var periods []evidence.Range

	for start := range strata {
		start = floor(start, eventPeriod)
		periods = append(periods, evidence.Range{Start: start, End: start.Add(eventPeriod)})
	}

	for _, r := range Union(periods) {
		if err := c.readEventsIn(ctx, r); err != nil {
			return err
		}
	}

	return nil
}

// readEventsIn reads a whole number of periods. It divides a range that has too many events for one response.
func (c *collection) readEventsIn(ctx context.Context, r evidence.Range) error {
	out, err := call(ctx, "list events", c.clients.Logs.ListKubernetesEvents, &evidencev1.ListKubernetesEventsRequest{Range: toProto(r)})
	if err != nil {
		return err
	}

	if out.GetTruncated() && r.Duration() > eventPeriod {
		middle := floor(r.Start.Add(r.Duration()/2), eventPeriod)

		if err := c.readEventsIn(ctx, evidence.Range{Start: r.Start, End: middle}); err != nil {
			return err
		}

		return c.readEventsIn(ctx, evidence.Range{Start: middle, End: r.End})
	}

	c.input.Events = append(c.input.Events, out.GetEvents()...)
	c.input.Watched.Edits = append(c.input.Watched.Edits, out.GetEdits()...)
	c.input.Watched.Problems = append(c.input.Watched.Problems, out.GetProblems()...)

	if invalid := out.GetInvalidReport(); invalid != "" {
		c.input.Warnings = append(c.input.Warnings, "A report of the Kubernetes watcher was ignored: "+invalid+".")
	}
	if out.GetTruncated() {
		c.input.Warnings = append(c.input.Warnings, "Kubernetes events are incomplete: the scan limit was reached.")
	}

	return nil
}
