package cli

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type failingCmd struct{}

func (failingCmd) Run() error { return errors.New("first\nsecond\x1b[2J") }

func TestErrorsAreEscaped(t *testing.T) {
	var stderr strings.Builder
	require.Equal(t, ExitFailed, Run(new(failingCmd), nil, io.Discard, &stderr))
	require.Equal(t, "triflow: first\nsecond\\x1b[2J\n", stderr.String())
}

func TestCellsCannotForgeRowsOrControlTheTerminal(t *testing.T) {
	table := Table{{"a\r\nb\tc", "é\x1b\u009b\u202e\v"}}
	require.Equal(t, `a b c  é\x1b\u009b\u202e\v`+"\n", table.Format(""))
}
