package anomalycmd

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	byteOrderMark = "\ufeff"
	// maxUnixSeconds keeps timestamps representable as Unix nanoseconds.
	maxUnixSeconds = math.MaxInt64 / 1e9
)

// csvReader iterates over the rows of a file. It is not safe for concurrent use.
type csvReader struct {
	// Header holds the column names.
	Header []string

	csv *csv.Reader
	row []string
}

// newCSVReader reads the header, which is the current row until Next is called.
func newCSVReader(in io.Reader) (*csvReader, error) {
	buffered := bufio.NewReader(in)
	if prefix, _ := buffered.Peek(len(byteOrderMark)); string(prefix) == byteOrderMark {
		_, _ = buffered.Discard(len(prefix)) // cannot fail after Peek
	}

	r := &csvReader{csv: csv.NewReader(buffered)}
	r.csv.ReuseRecord, r.csv.TrimLeadingSpace = true, true
	if err := r.Next(); errors.Is(err, io.EOF) {
		return nil, errors.New("line 1: missing header")
	} else if err != nil {
		return nil, err
	}

	r.Header = slices.Clone(r.row)
	return r, nil
}

// Next advances to the next row. It returns io.EOF after the last one.
func (r *csvReader) Next() (err error) {
	r.row, err = r.csv.Read()
	if errors.Is(err, csv.ErrFieldCount) {
		return r.Errorf("expected %d columns, got %d", len(r.Header), len(r.row))
	}

	for i := range r.row {
		r.row[i] = strings.TrimSpace(r.row[i])
	}
	return err
}

// Errorf returns an error that names the line of the current row.
func (r *csvReader) Errorf(format string, args ...any) error {
	return fmt.Errorf("line %d: %s", r.Line(), fmt.Sprintf(format, args...))
}

// Line returns the line number of the current row.
func (r *csvReader) Line() int {
	line, _ := r.csv.FieldPos(0)
	return line
}

// Text returns a column of the current row.
func (r *csvReader) Text(column int) string { return r.row[column] }

// Number parses a column of the current row. Empty and non-finite values are returned as NaN.
func (r *csvReader) Number(column int) (float64, error) {
	if r.row[column] == "" {
		return math.NaN(), nil
	}

	v, err := strconv.ParseFloat(r.row[column], 64)
	if err != nil {
		return 0, r.Errorf("column %q must be a number, got %.40q", r.Header[column], r.row[column])
	}
	if math.IsInf(v, 0) {
		return math.NaN(), nil
	}
	return v, nil
}

// Time parses a column of the current row as RFC 3339, "YYYY-MM-DD hh:mm:ss" or Unix seconds.
// Seconds may have a fraction. The default time zone is UTC.
func (r *csvReader) Time(column int) (time.Time, error) {
	text := r.row[column]
	if v, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(v) < maxUnixSeconds {
		return time.UnixMicro(int64(math.Round(v * 1e6))).UTC(), nil
	}

	normalized := strings.Replace(strings.ToUpper(text), " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05"} {
		if t, err := time.Parse(layout, normalized); err == nil && math.Abs(float64(t.Unix())) < maxUnixSeconds {
			return t.UTC(), nil
		}
	}
	return time.Time{}, r.Errorf("timestamp must be RFC 3339, YYYY-MM-DD hh:mm:ss or Unix seconds, from 1678 to 2261, got %.40q", text)
}
