package csvtable

import (
	"encoding/csv"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"
)

func hasActual(row Row, _ []Row) bool { return row.Index("actual") >= 0 }

func TestSavedTableIsReadBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cell := rapid.StringMatching(`[a-zé0-9]([a-z,;" .]{0,5}[a-z])?`)
		want := rapid.SliceOfN(rapid.SliceOfN(cell, 3, 3), 1, 10).Draw(t, "rows")

		rows := rapid.SampledFrom([][][]string{nil, {{"Sales, March"}, {}}, {{"Title", "", ""}}}).Draw(t, "title")
		rows = append(slices.Clone(rows), []string{"zone", "ACTUAL ", "expected"})

		for _, row := range want {
			rows = append(rows, row)
			if rapid.Bool().Draw(t, "empty row") {
				rows = append(rows, []string{"", " ", ""})
			}
		}

		var text strings.Builder

		w := csv.NewWriter(&text)
		w.Comma = rapid.SampledFrom([]rune(",;\t|")).Draw(t, "separator")
		emptyColumns := make([]string, rapid.IntRange(0, 2).Draw(t, "empty columns"))

		for _, row := range rows {
			require.NoError(t, w.Write(slices.Concat(row, emptyColumns)))
		}
		w.Flush()

		saved := strings.ReplaceAll(text.String(), "\n", rapid.SampledFrom([]string{"\n", "\r\n", "\r"}).Draw(t, "line end"))
		if rapid.Bool().Draw(t, "UTF-16") {
			saved, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(saved)
		}

		table, err := Read(strings.NewReader(saved), hasActual)
		require.NoError(t, err)
		require.Equal(t, []string{"zone", "ACTUAL", "expected"}, table.Header.Cells)

		var got [][]string

		for row, err := range table.Rows() {
			require.NoError(t, err)
			require.Equal(t, row.Cells, rows[row.Line-1])

			got = append(got, row.Cells)
		}
		require.Equal(t, want, got)
	})
}

func readNumbers(cells ...string) (values []float64, err error) {
	table, err := Read(strings.NewReader("zone;actual\na;"+strings.Join(cells, "\na;")), hasActual)
	if err != nil {
		return nil, err
	}

	numbers := table.Numbers([]int{1})

	for row, err := range table.Rows() {
		if err != nil {
			return nil, err
		}

		v, err := numbers.Parse(row, 1)
		if err != nil {
			return nil, err
		}

		values = append(values, v)
	}
	return values, nil
}

func TestOneNumberShowsTheDecimalSeparatorOfAll(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		format := rapid.SampledFrom([][2]string{{"", "."}, {",", "."}, {"", ","}, {".", ","}, {"\u00a0", ","}}).Draw(t, "format")
		thousands, decimal := format[0], format[1]
		n := rapid.IntRange(1000, 999_999).Draw(t, "n")

		got, err := readNumbers(fmt.Sprintf("%d%s%03d", n/1000, thousands, n%1000), "-12"+decimal+"5", "1"+decimal+"5e3")
		require.NoError(t, err)
		require.Equal(t, []float64{float64(n), -12.5, 1500}, got)
	})
}

func TestAmbiguousNumberIsAnError(t *testing.T) {
	_, err := readNumbers("7", "1,234")
	require.ErrorContains(t, err, `line 3: column "actual": the comma in "1,234" may separate thousands or decimals`)

	_, err = readNumbers("120", "1.010")
	require.ErrorContains(t, err, `line 3: column "actual": the point in "1.010" may separate thousands or decimals`)

	_, err = readNumbers("12,5", "12.5")
	require.ErrorContains(t, err, `line 3: column "actual" must have the decimal separator ','`)

	_, err = readNumbers("1 2")
	require.ErrorContains(t, err, "must be a number")
}

func TestMissingValueIsNaN(t *testing.T) {
	got, err := readNumbers("null", "NULL", "N/A", "NA", "#N/A", "None", `\N`)
	require.NoError(t, err)

	for _, v := range got {
		require.True(t, math.IsNaN(v))
	}
}

func TestFormsOfOneTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := time.UnixMilli(rapid.Int64Range(6e11, 4e12).Draw(t, "time")).UTC()

		for _, cell := range []string{
			want.In(time.FixedZone("", 3600)).Format(time.RFC3339Nano), want.Format("2006/01/02 15:04:05.000"),
			want.In(time.FixedZone("", 7200)).Format("2006-01-02 15:04:05.000-07"), want.Format("2006-01-02 15:04:05.000 UTC"),
			fmt.Sprintf("%.3f", float64(want.UnixMilli())/1e3), fmt.Sprint(want.UnixMilli()), fmt.Sprint(want.UnixMicro()), fmt.Sprint(want.UnixNano()),
		} {
			got, err := readTimes(cell)
			require.NoError(t, err, cell)
			require.WithinDuration(t, want, got[0], time.Microsecond, cell)
		}
	})

	for _, cell := range []string{"31/31/2026 10:00", "2026-03-04 25:00", "202603041000", "20260304100000", "1.2.10", "NaN", ""} {
		require.False(t, IsTime(cell), cell)
	}
}

func readTimes(cells ...string) (times []time.Time, err error) {
	table, err := Read(strings.NewReader("time\tvalue\n"+strings.Join(cells, "\t1\n")+"\t1\n"), func(Row, []Row) bool { return true })
	if err != nil {
		return nil, err
	}

	parser := table.Times(0)

	for row := range table.Rows() {
		t, err := parser.Parse(row)
		if err != nil {
			return nil, err
		}

		times = append(times, t)
	}

	return times, nil
}

func TestUnambiguousDatesAreAccepted(t *testing.T) {
	want := time.Date(2026, time.March, 4, 13, 5, 0, 0, time.UTC)

	for _, column := range [][]string{
		{"04.03.2026 13:05"},
		{"4.3.2026, 13:05:00"},
		{"04.03.26 13:05"},
		{"4 Mar 2026 13:05"},
		{"04-Mar-26 13:05"},
		{"March 4, 2026 1:05\u202fPM"},
		{"3/4/2026 1:05:00 PM", "3/13/2026 9:00:00 AM"},
		{"3/4/26 13:05", "3/13/26 9:00"},
		{"04/03/2026 13:05", "13/03/2026 09:00"},
	} {
		got, err := readTimes(column...)
		require.NoError(t, err, column)
		require.Equal(t, want, got[0], column)
	}

	got, err := readTimes("3/3/2026")
	require.NoError(t, err)
	require.Equal(t, time.Date(2026, time.March, 3, 0, 0, 0, 0, time.UTC), got[0])
}

func TestAmbiguousDatesAreRefusedWithTheCause(t *testing.T) {
	for want, column := range map[string][]string{
		`line 3: the date in "3/4/2026" may be 3 April 2026 or 4 March 2026`:   {"3/3/2026", "3/4/2026"},
		`line 2: the date in "14/03/26" may be 14 March 2026 or 26 March 2014`: {"14/03/26"},
		`line 3: the date in "3/14/2026" must have the order day, month, year`: {"13/3/2026", "3/14/2026"},
	} {
		_, err := readTimes(column...)
		require.ErrorContains(t, err, want)
	}
}
