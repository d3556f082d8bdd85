package decision

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

func TestReportBoundsRootOperations(t *testing.T) {
	p := newProposer(nil, tenant.Default, time.Now())
	p.traces = make([]policy.Trace, 2*maxRoots)
	for i := range p.traces {
		b := &checkpoint.Batch{Source: model.Source{Resources: []*entity.Resolved{{Resource: entity.Resource{Service: entity.Service{Name: fmt.Sprint("service-", i)}}}}}}
		p.spans = append(p.spans, policySpans{Trace: &livetraces.Trace{Parts: []checkpoint.Part{{Batch: b}}, Entries: []model.Entry{{}}}})
	}
	p.report.observe(p)
	require.Len(t, p.report.roots, maxRoots)
}
