package collect

import (
	"context"
	"fmt"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

const templatePage, maxTemplates = 1000, 10_000

// readTemplates is not cached, because new records change the text of old templates.
func (c *collection) readTemplates(ctx context.Context) error {
	for req := (&logsv1.ListTemplatesRequest{PageSize: templatePage}); len(c.input.Templates) < maxTemplates; {
		page, err := call(ctx, "list log templates", c.clients.Templates.ListTemplates, req)
		c.input.Templates = append(c.input.Templates, page.GetTemplates()...)
		if req.PageToken = page.GetNextPageToken(); req.GetPageToken() == "" {
			return err
		}
	}
	return fmt.Errorf("only the %d most frequent were read", maxTemplates)
}
