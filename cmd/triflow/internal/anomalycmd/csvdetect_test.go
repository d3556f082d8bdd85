package anomalycmd

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
)

func scan(input string, outputs ...rowOutput) error {
	file, err := readSeries(strings.NewReader(input))
	if err != nil {
		return err
	}

	s, err := newScanner(len(file.Columns), "")
	if err != nil {
		return err
	}
	if err := scoreRows(context.Background(), file, s, outputs, io.Discard); err != nil {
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
		"":                                     "line 1: missing header",
		"1,2":                                  "line 1: expected the header",
		"t v":                                  "line 1: expected the header",
		"t,v":                                  "line 1: no rows follow the header",
		"t,v\n1,x":                             `line 1: none of the columns ["v"] has a number`,
		"t,v\nnoon,1\n2,2\n3,3":                "line 2: timestamp must be",
		"t,v\n46085.41,1\n46085.42,1":          "serial days of a spreadsheet",
		"t,host,v\n1,a,1\n1,b,1\n2,a,1\n2,b,1": "line 3: 2 of 4 rows repeat a timestamp",
		"t,v\n3,1\n1,1\n5,1\n2,1\n4,1":         "not in the order of time",
		"t,v\n1,2\n\n2,x":                      `line 4: column "v" must be a number, got "x"`,
		"t,v\n1,1219.3 ms\n2,1.2 s":            `line 2: column "v" has the unit "ms" in "1219.3 ms"`,
		"t,v\n1,0\n2,12%":                      `line 3: column "v" has the unit "%"`,
		"t,v\n3/4/2026,1":                      "line 2: the date in",
		"t,Z\xfcrich\n1,2":                     "line 1: the text has another encoding, or is binary; save the file as UTF-8",
		"t,v\n1,2,3":                           "line 2: expected 2 columns, got 3",
		"t,v\n202603041000,2":                  "line 2: timestamp must be",
		"t,v\n1,\"2":                           "line 2",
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

func TestOrdinaryFormsGiveTheAnomaliesOfACleanFile(t *testing.T) {
	// rows formats the time and the value of 310 minutes. The last 10 are twice as high.
	rows := func(format func(at time.Time, value int) string) (all []string) {
		for i := range 310 {
			all = append(all, format(time.Date(2026, 3, 4, 10, i, 0, 0, time.UTC), 100+i%3+i/300*100))
		}
		return all
	}
	withFormat := func(format string) string {
		return strings.Join(rows(func(at time.Time, value int) string { return fmt.Sprintf(format, at.Format(time.DateTime), value) }), "")
	}
	detect := func(input string) string {
		clitest.SetStdin(t, input)

		code, stdout, stderr := clitest.Run[Detect]("-")
		require.Zero(t, code, stderr)
		return stdout
	}

	const header = "timestamp,value\n"

	clean := withFormat("%s,%d.5\n")
	want := detect(header + clean)
	require.Contains(t, want, "Rows: 310. Anomalies: 1.")

	newestFirst := slices.Collect(strings.Lines(clean))
	slices.Reverse(newestFirst)

	milliseconds := rows(func(at time.Time, value int) string { return fmt.Sprintf("%d,%d.5\n", at.UnixMilli(), value) })

	for name, input := range map[string]string{
		"carriage returns":   strings.ReplaceAll(header+clean, "\n", "\r"),
		"trailing separator": strings.ReplaceAll(header+clean, "\n", ",\n"),
		"newest first":       header + strings.Join(newestFirst, ""),
		"milliseconds":       "Time,latency\n" + strings.Join(milliseconds, ""),
		"decimal comma":      "Zeit;Wert\n" + withFormat("%s;%d,5\n"),
		"title and total":    "Latency,\nExported,2026-03-05\n\n" + header + clean + "Total,32464\n",
		"time last":          "value\ttime\n" + withFormat("%[2]d.5\t%[1]s\n"),
		"column of text":     "timestamp,host,value\n" + withFormat("%s,web-1,%d.5\n"),
	} {
		require.Equal(t, want, detect(input), name)
	}
}
