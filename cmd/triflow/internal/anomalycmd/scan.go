package anomalycmd

import (
	"io"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/anomaly/multivariate"
)

// maxColumns bounds the multivariate detector, whose size is quadratic in the number of columns.
const maxColumns = 1000

// resolveTimeout is the shortest gap that ends an anomaly, as in the service by default.
const resolveTimeout = time.Minute

// scoredRow is an input row and its evaluation.
type scoredRow struct {
	Line      int
	Timestamp string // as written in the file
	Time      time.Time
	Values    []float64 // NaN for a gap
	Skipped   bool      // the timestamp is not later than all previous ones
	Score     float64
	Open      bool // an anomaly is open
	Alert     bool // this row opened it

	// These fields are set for files with one value column.
	HasBand                bool
	Expected, Lower, Upper float64
	Pattern                detect.Pattern

	// Contributions holds each column's share of the deviation, if there are several columns.
	Contributions []float64
}

// scanner evaluates rows in order, in constant memory. It is not safe for concurrent use.
type scanner struct {
	file         *csvReader
	univariate   *detect.Series
	multivariate *multivariate.Detector
	row          scoredRow
	latest       time.Time
}

// newScanner reads the header "timestamp,value[,value...]". Columns may have any name. method
// applies if there are several value columns.
func newScanner(in io.Reader, method multivariate.Method) (*scanner, error) {
	file, err := newCSVReader(in)
	if err != nil {
		return nil, err
	}

	n := len(file.Header) - 1
	if _, err := file.Time(0); err == nil || n == 0 {
		return nil, file.Errorf("expected the header timestamp,value[,value...]")
	}

	s := &scanner{file: file, row: scoredRow{Values: make([]float64, n)}}
	switch {
	case n > maxColumns:
		return nil, file.Errorf("at most %d value columns are supported, got %d", maxColumns, n)
	case n > 1:
		s.multivariate = multivariate.New(n, multivariate.Options{Method: method})
	default:
		s.univariate = detect.New(detect.Untyped, detect.DefaultOptions())
	}
	return s, nil
}

// Columns returns the names of the value columns.
func (s *scanner) Columns() []string { return s.file.Header[1:] }

// Next returns the next row, or io.EOF. The row's slices are valid until the next call.
func (s *scanner) Next() (scoredRow, error) {
	if err := s.read(); err != nil {
		return scoredRow{}, err
	}

	row := &s.row
	if row.Skipped = !row.Time.After(s.latest); row.Skipped {
		return *row, nil
	}

	s.latest = row.Time
	wasOpen := row.Open
	if s.multivariate != nil {
		r := s.multivariate.Observe(row.Values)
		row.Score = r.Score
		row.Open = r.Open
		row.Contributions = r.Contributions
	} else {
		if last := s.univariate.LastAt(); wasOpen && row.Time.UnixNano() > max(s.univariate.Due(), last+int64(resolveTimeout)) {
			s.univariate.Resolve(last)

			wasOpen = false
		}

		r := s.univariate.Add(detect.Point{At: row.Time.UnixNano(), Value: row.Values[0]})
		row.Score = r.Score
		row.Open = r.Open
		row.Pattern = s.univariate.Anomaly().Pattern
		row.HasBand = r.Scored
		row.Expected = r.Expected
		row.Lower = r.Lower
		row.Upper = r.Upper
	}

	row.Alert = row.Open && !wasOpen
	return *row, nil
}

func (s *scanner) read() (err error) {
	if err := s.file.Next(); err != nil {
		return err
	}

	s.row = scoredRow{Line: s.file.Line(), Timestamp: s.file.Text(0), Values: s.row.Values, Open: s.row.Open}
	if s.row.Time, err = s.file.Time(0); err != nil {
		return err
	}

	for i := range s.row.Values {
		if s.row.Values[i], err = s.file.Number(i + 1); err != nil {
			return err
		}
	}
	return nil
}
