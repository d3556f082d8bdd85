package rca_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/incident"
)

func TestOperationThatHasAlwaysFailedIsInfo(t *testing.T) {
	s := simulate(1, ledgerFault{account: query, to: ledgerWindows, failed: 1})

	found := incidentIn(t, rca.Analyze(s, rca.Model{}), database)
	require.True(t, found.Chronic)
	require.Equal(t, incident.Info, found.Severity)

	cause := found.Diagnosis.Causes[0]
	require.Contains(t, cause.Title, "web (POST /checkout) has failed since it was first seen")
	require.Regexp(t, `has failed since it was first seen.* \d+ of \d+ requests`, cause.Explanation)
}
