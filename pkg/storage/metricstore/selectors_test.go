package metricstore

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSelectorMayHaveTheReplacementCharacter(t *testing.T) {
	const name = "caf\ufffd"

	matchers, err := newHarness(t, 100).ParseSelectors([]string{fmt.Sprintf("{service=%q}", name)})
	require.NoError(t, err)
	require.True(t, matchers[0][0].Matches(name))
}
