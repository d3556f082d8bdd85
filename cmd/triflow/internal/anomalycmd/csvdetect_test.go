package anomalycmd

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func scan(input string, outputs ...rowOutput) error {
	s, err := newScanner(strings.NewReader(input), "")
	for err == nil {
		var row scoredRow
		if row, err = s.Next(); err == nil {
			for _, o := range outputs {
				o.Add(row)
			}
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}

	for _, o := range outputs {
		o.Flush()
	}
	return nil
}

func TestEveryInputRowHasAnOutputRow(t *testing.T) {
	var out strings.Builder
	require.NoError(t, scan("\ufeff\"timestamp\",value\r\n0,1\r\n0,2\r\n1970-01-01 00:01:00,\r\n1970-01-01T01:02:00+01:00, 3\r\n60.5,NaN", newCSVOutput(&out)))
	require.Equal(t, "timestamp,score,anomaly,alert\n0,0,0,0\n0,0,0,0\n1970-01-01 00:01:00,0,0,0\n1970-01-01T01:02:00+01:00,0,0,0\n60.5,0,0,0\n", out.String())
}

func TestErrorsNameTheLine(t *testing.T) {
	for input, want := range map[string]string{
		"":                     "line 1: missing header",
		"1,2":                  "line 1: expected the header",
		"t;v":                  "line 1: expected the header",
		"t,v\n1,2\n\n2,x":      `line 4: column "v" must be a number, got "x"`,
		"t,v\n1,2,3":           "line 2: expected 2 columns, got 3",
		"t,v\n1700000000000,2": "line 2: timestamp must be",
		"t,v\n1,\"2":           "line 2",
	} {
		require.ErrorContains(t, scan(input), want)
	}
}

func TestShiftAppearsInEveryOutput(t *testing.T) {
	for detail, columns := range map[string][]string{"expected": {"a<b"}, "a<b": {"a<b", "c"}} {
		random := rand.New(rand.NewPCG(1, 2))
		var in, table, rows strings.Builder
		in.WriteString("timestamp," + strings.Join(columns, ","))

		for i := range 2420 { // long enough for the plot to be downsampled
			fmt.Fprintf(&in, "\n%d,%f", i*60, float64(100+i/2400*100)+random.Float64())

			for range columns[1:] {
				fmt.Fprintf(&in, ",%f", random.Float64())
			}
		}

		path := filepath.Join(t.TempDir(), "out.svg")
		require.NoError(t, scan(in.String(), newCSVOutput(&rows), newListingOutput(&table, columns), newPlotOutput(path, "&", columns)))
		require.Equal(t, 1, strings.Count(rows.String(), ",1,1\n"))
		require.Contains(t, rows.String(), ",1,0\n")
		require.Regexp(t, "1970-01-02T16:0.*"+detail+".*\nRows: 2420. Anomalies: 1.", table.String())

		svg, err := os.ReadFile(path)
		require.NoError(t, err)
		require.NoError(t, xml.Unmarshal(svg, new(struct{})))
		require.Equal(t, len(columns)+1, strings.Count(string(svg), `class="anomaly"`))
		require.NotRegexp(t, "NaN|Inf|%!", string(svg))
	}
}

func TestLongGapEndsAnomaly(t *testing.T) {
	var in, out strings.Builder
	for i := range 310 {
		fmt.Fprintf(&in, "%d,%d\n", i*60, 100+i%3+i/300*100)
	}
	require.NoError(t, scan("t,v\n"+in.String()+"18600,\n19200,", newCSVOutput(&out)))
	require.Contains(t, out.String(), "18600,0,1,0\n19200,0,0,0\n")
}
