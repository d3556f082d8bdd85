package anomalycmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
)

func TestLocalizeReadsStandardInput(t *testing.T) {
	input := []string{"zone,route,actual,expected"}
	for route := range 10 {
		for zone, actual := range []int{1000, 100, 1000, 1000} {
			input = append(input, fmt.Sprintf("z%d,r%d,%d,1000", zone, route, actual))
		}
	}
	clitest.SetStdin(t, strings.Join(input, "\n"))

	code, stdout, stderr := clitest.Run[Localize]("-")
	require.Zero(t, code, stderr)
	require.Regexp(t, `^Overall: 31000, expected 40000.\n.*\n1000 +10000 +100% .* zone=z1\n$`, stdout)
}
