package follow

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/bundle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// writePages writes the bundles of the incidents that have begun to page in the step to Deps.PagesDir, if that is set. The name of a
// file begins with the time of its page in Unix milliseconds. The stored bundle of an incident has only its latest explanation.
func (s *step) writePages() error {
	if s.deps.PagesDir == "" {
		return nil
	}

	for _, c := range s.active {
		if c.isRemoved || !dispatch.IsPaging(c.incident()) || dispatch.IsPaging(c.before.GetIncident()) {
			continue
		}

		page := bundle.Bundle{Scene: &evidence.Snapshot{Range: report.Fault(c.incident())}}
		if c.bundle != nil {
			page = *c.bundle
		}

		page.Records = []*diagnosisv1.IncidentRecord{c.record}

		data, err := page.Encode()
		if err != nil {
			return err
		}

		name := fmt.Sprintf("%d-%s.bundle", s.Time, c.incident().GetId())
		if err := os.WriteFile(filepath.Join(s.deps.PagesDir, name), data, 0o600); err != nil {
			return fmt.Errorf("write the bundle of a page: %w", err)
		}
	}

	return nil
}
