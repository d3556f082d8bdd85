package detect_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

func TestLaterMemberIsGradedOnlyByItsOwnTests(t *testing.T) {
	checkout := harm.Harm{Entry: &evidence.Entry{Entity: "web", Operation: "POST /checkout"}, Kind: harm.Failed, Requests: 500, Harmed: 11}

	a := detect.Alert{Severity: harm.Critical, Range: evidence.Range{Start: monday}}
	a.Members = []detect.Member{{Operation: profile.OperationOf(checkout.Entry), Since: monday}}
	require.Equal(t, harm.Warning, a.SeverityOf(checkout))

	a.Members[0].Since = monday.Add(2 * minute)
	require.Equal(t, harm.Info, a.SeverityOf(checkout))

	a.Members[0].Severity = harm.Critical
	require.Equal(t, harm.Critical, a.SeverityOf(checkout))
}
