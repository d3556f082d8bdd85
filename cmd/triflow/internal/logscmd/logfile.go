package logscmd

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/triflow/triflow/internal/textfile"
)

// maxBytes limits a line. Continuation lines are ignored once a record has this size.
const maxBytes = 1 << 20

// traceLine matches the lines of Java, Python and Go stack traces that are not indented.
var traceLine = regexp.MustCompile(`^(Caused by: |Traceback \(most recent call last\):|goroutine \d+ \[)`)

// errorLine and goFrame match lines that belong to a record only after a Python or Go trace began.
var (
	errorLine = regexp.MustCompile(`^[A-Za-z_][\w.]*(: |$)`)
	goFrame   = regexp.MustCompile(`^(created by |[^\s]+\(.*\)$)`)
)

// readRecords calls emit for each record with the number of its first line, until emit returns an error. A
// record is a line together with the stack trace or indented lines that follow it. Blank lines are
// skipped. Read returns an error that names the line if it is not Unicode text or is too long.
func readRecords(in io.Reader, emit func(line int, text string) error) error {
	scanner := bufio.NewScanner(textfile.NewReader(in))
	scanner.Split(newLineSplitter())
	scanner.Buffer(make([]byte, 64<<10), maxBytes)
	var r record
	n := 1
	for ; scanner.Scan(); n++ {
		line := scanner.Bytes()
		if !textfile.IsValid(line) {
			return fmt.Errorf("line %d: %w", n, textfile.ErrEncoding)
		}
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		if !r.continuesWith(line) {
			if err := r.flush(emit); err != nil {
				return err
			}
		}
		r.add(n, line)
	}
	if err := scanner.Err(); errors.Is(err, bufio.ErrTooLong) {
		return fmt.Errorf("line %d: must be shorter than %d bytes", n, maxBytes)
	} else if err != nil {
		return fmt.Errorf("line %d: %w", n, err)
	}
	return r.flush(emit)
}

// newLineSplitter is like bufio.ScanLines, but ends the lines of a file without line feeds at carriage
// returns. In other files, a carriage return belongs to its line, as in a progress bar.
func newLineSplitter() bufio.SplitFunc {
	hasLineFeeds, hasOnlyReturns := false, false

	return func(data []byte, atEOF bool) (int, []byte, error) {
		hasLineFeeds = hasLineFeeds || bytes.IndexByte(data, '\n') >= 0
		hasOnlyReturns = !hasLineFeeds && (hasOnlyReturns || atEOF || len(data) == maxBytes)

		if end := bytes.IndexByte(data, '\r'); hasOnlyReturns && end >= 0 {
			return end + 1, data[:end], nil
		}

		return bufio.ScanLines(data, atEOF)
	}
}

type record struct {
	text      []byte
	firstLine int
	indent    int            // of the first line
	expected  *regexp.Regexp // matches further unindented lines of the current trace, or nil
}

func indent(line []byte) int { return len(line) - len(bytes.TrimLeft(line, " \t")) }

// continuesWith reports whether a line that is not blank belongs to the record.
func (r *record) continuesWith(line []byte) bool {
	startsWithTab := line[0] == '\t' && r.indent == 0
	if startsWithTab || indent(line) >= r.indent+2 {
		return true
	}
	if len(bytes.Trim(line, "}]),; ")) == 0 { // only closing punctuation
		return true
	}
	if r.expected != nil && r.expected.Match(line) {
		return true
	}
	return traceLine.Match(line) && !r.isBareTrace()
}

// isBareTrace reports whether the record is a Python trace without a message.
func (r *record) isBareTrace() bool { return bytes.HasPrefix(r.text, []byte("Traceback ")) }

func (r *record) add(n int, line []byte) {
	switch {
	case len(r.text) == 0:
		r.text = append(r.text, line...)
		r.firstLine = n
		r.indent = indent(line)
	case len(r.text) < maxBytes:
		r.text = append(append(r.text, '\n'), line...)
	}

	switch {
	case bytes.HasPrefix(line, []byte("Traceback ")):
		r.expected = errorLine
	case bytes.HasPrefix(line, []byte("goroutine ")):
		r.expected = goFrame
	case r.expected == errorLine && indent(line) == 0:
		r.expected = nil
	}
}

func (r *record) flush(emit func(int, string) error) error {
	if len(r.text) == 0 {
		return nil
	}

	text := string(r.text)
	r.text, r.expected = r.text[:0], nil
	return emit(r.firstLine, text)
}
