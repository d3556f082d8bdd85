package regexpsize

import (
	"regexp/syntax"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInstructionsAreCloseToThoseOfTheProgram(t *testing.T) {
	for _, pattern := range []string{`checkout-.*`, `[0-9a-f]{32}`, `(ab{10}|c+){20}`, `x{2,50}`, `cart|payment|shipping`} {
		tree, err := syntax.Parse(pattern, syntax.Perl)
		require.NoError(t, err)

		program, err := syntax.Compile(tree.Simplify())
		require.NoError(t, err)
		require.InEpsilon(t, len(program.Inst), Measure(pattern, 1<<20).Instructions, 1, pattern)
		require.Greater(t, 2*Measure(pattern, 1<<20).Instructions, int64(len(program.Inst)), pattern)
	}
}

func TestPatternIsNotParsedBeyondTheLimit(t *testing.T) {
	require.Zero(t, Measure(`\pL(`, 1<<20))
	require.Equal(t, ParseBytes(`\pL(`), Measure(`\pL(`, 1000).Bytes)
}
