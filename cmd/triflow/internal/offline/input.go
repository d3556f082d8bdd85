package offline

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/backend"
	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/internal/textfile"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
	"github.com/triflow/triflow/pkg/translator/convert"
)

const (
	// maxRequestBytes is the size at which requests are split, well below the limit of ingestion.
	maxRequestBytes = 4 << 20
	// readBufferBytes is the size of a read from a file.
	readBufferBytes = 64 << 10
)

// Input holds either one bundle or OTLP requests.
type Input struct {
	BundlePath string
	Bundle     []byte
	// Warnings describes skipped files, records and items.
	Warnings []string

	requests *sorter
	reader   *otlpfile.Reader
	// invalid counts the rejected items of the current file or backend.
	invalid        int
	invalidExample string
	// untimed counts the spans of the current file or backend whose duration is unknown.
	untimed   int
	untimedID string

	// isConverted is set if telemetry came from a backend or its exports.
	isConverted bool

	extents [otlp.SignalMetrics + 1]backend.Range
	// Send fills sampling.
	sampling *samplingCheck
}

func newInput() *Input {
	in := &Input{requests: &sorter{maxBufferBytes: sortBufferBytes}, sampling: newSamplingCheck()}
	in.reader = otlpfile.NewReader(in.addRequest)
	return in
}

// Fetch reads a time range and its baseline from backends. The caller must close the result.
func Fetch(ctx context.Context, endpoints []backend.Endpoint, r backend.Range, progress *Progress) (*Input, error) {
	defer progress.clear()

	in := newInput()

	warnings, err := backend.Fetch(ctx, endpoints, r, backend.Output{Request: in.addConverted, Progress: progress.fetching})
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}

	in.Warnings = warnings
	in.warnOfInvalidItems("backend")

	if in.requests.count == 0 {
		return nil, errors.Join(in.withReason(errors.New("no valid spans, log records or metric points in the backends")), in.Close())
	}
	return in, nil
}

// Read reads files, and directories recursively. In a directory it skips files that are clearly not
// telemetry. It skips damaged records with a warning. Any other file that is unreadable, or is damaged and
// has no valid record, is an error. The caller must close the result.
//
// The requests are sorted by time in a temporary file, so neither their order nor that of the files matters.
func Read(ctx context.Context, paths []string, progress *Progress) (*Input, error) {
	defer progress.clear()

	files, err := listFiles(paths)
	if err != nil {
		return nil, err
	}

	in := newInput()
	if err := in.addFiles(ctx, files, progress); err != nil {
		return nil, errors.Join(err, in.Close())
	}

	switch {
	case in.Bundle != nil && in.requests.count > 0:
		err = fmt.Errorf("%s: a bundle cannot be combined with OTLP files", in.BundlePath)
	case in.Bundle == nil && in.requests.count == 0:
		err = in.withReason(fmt.Errorf("no spans, log records or metric points in %s", strings.Join(paths, ", ")))
	default:
		return in, nil
	}
	return nil, errors.Join(err, in.Close())
}

// withReason adds the last warning, which says what was skipped, to the error of an input without items.
func (in *Input) withReason(err error) error {
	if len(in.Warnings) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", err, in.Warnings[len(in.Warnings)-1])
}

// Close removes the temporary file.
func (in *Input) Close() error { return in.requests.close() }

// Extent returns the approximate time range of the spans, or else of the metrics or logs.
func (in *Input) Extent() backend.Range {
	return cmp.Or(in.extents[otlp.SignalTraces], in.extents[otlp.SignalMetrics], in.extents[otlp.SignalLogs])
}

// Contents returns a line with the number of spans and the time range, or "" without timestamps. It is valid after Send.
func (in *Input) Contents() string {
	extent := in.Extent()
	if extent.Start.IsZero() {
		return ""
	}

	items := "telemetry without spans"
	if in.sampling.spans > 0 {
		items = phrase.Plural(float64(in.sampling.spans), "span")
	}

	start, end := extent.Start.UTC(), extent.End.UTC()

	clock := "15:04"
	if start.Truncate(time.Minute).Equal(end.Truncate(time.Minute)) {
		clock = time.TimeOnly
	}

	dateAndTime := "2006-01-02, " + clock

	endLayout := dateAndTime
	if start.Format(time.DateOnly) == end.Format(time.DateOnly) {
		endLayout = clock
	}

	return fmt.Sprintf("Read %s from %s to %s UTC.\n", items, start.Format(dateAndTime), end.Format(endLayout))
}

// UnreadSignals names the signals that the backends or their exports did not supply. The services may
// send them elsewhere. It returns nil for OTLP files.
func (in *Input) UnreadSignals() (names []string) {
	for signal, extent := range in.extents {
		if in.isConverted && extent.Start.IsZero() {
			names = append(names, otlp.Signal(signal).String())
		}
	}
	return names
}

// SamplingWarning says why the traces appear to be a biased sample, or returns "". faults has the time
// ranges of the known faults. It is valid after Send.
func (in *Input) SamplingWarning(faults []backend.Range) string { return in.sampling.warning(faults) }

// extend adds the times of a request to the extent of its signal.
func (in *Input) extend(r otlpfile.Request) {
	first, last := r.Extent()
	if first == 0 {
		return
	}

	extent := &in.extents[r.Signal]

	if start := time.Unix(0, int64(first)); extent.Start.IsZero() || start.Before(extent.Start) {
		extent.Start = start
	}
	if end := time.Unix(0, int64(last)).Add(eventtime.Step); end.After(extent.End) {
		extent.End = end
	}
}

// inputFile is a file to read.
type inputFile struct {
	path string
	// sizeBytes is 0 for a pipe.
	sizeBytes int64
	// inDirectory is true if the user named only a directory that contains the file.
	inDirectory bool
}

func listFiles(paths []string) ([]inputFile, error) {
	var files []inputFile

	addEntry := func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		info, err := os.Stat(path)
		if err != nil {
			return err
		}

		files = append(files, inputFile{path: path, sizeBytes: info.Size(), inDirectory: true})
		return nil
	}

	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}

		if !info.IsDir() {
			files = append(files, inputFile{path: path, sizeBytes: info.Size()})
			continue
		}

		// The separator makes WalkDir follow a symbolic link.
		if err := filepath.WalkDir(path+string(filepath.Separator), addEntry); err != nil {
			return nil, err
		}
	}
	return files, nil
}

func (in *Input) addFiles(ctx context.Context, files []inputFile, progress *Progress) error {
	var readBytes, totalBytes int64
	for _, f := range files {
		totalBytes += f.sizeBytes
	}

	onRead := func(n int) error {
		readBytes += int64(n)
		progress.reading(readBytes, totalBytes)
		return ctx.Err()
	}

	for _, f := range files {
		if err := in.addFile(f, onRead); err != nil {
			return err
		}
	}
	return nil
}

// observedReader calls onRead after each read, and fails if that does.
type observedReader struct {
	r      io.Reader
	onRead func(n int) error
}

func (o observedReader) Read(p []byte) (int, error) {
	n, err := o.r.Read(p)
	if err := o.onRead(n); err != nil {
		return n, err
	}
	return n, err
}

func (in *Input) addFile(f inputFile, onRead func(n int) error) error {
	file, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer file.Close()

	content := bufio.NewReaderSize(observedReader{r: file, onRead: onRead}, readBufferBytes)

	head, err := content.Peek(readBufferBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if evidence.IsBundle(head) {
		return in.addBundle(f.path, content)
	}

	// The reader would take the text of a README for damage, and its examples for records.
	if f.inDirectory && !hasTelemetryExtension(f.path) && !otlpfile.HasKnownStart(head) {
		in.warnOfOtherFile(f.path)
		return nil
	}

	err = in.addRequests(f.path, content)

	switch {
	case err == nil:
		return nil
	case f.inDirectory && errors.Is(err, otlpfile.ErrNoValidRecord) && isOtherFile(f.path, err):
		in.warnOfOtherFile(f.path)
		return nil
	}
	return fmt.Errorf("%s: %w", f.path, err)
}

func (in *Input) warnOfOtherFile(path string) {
	in.Warnings = append(in.Warnings, fmt.Sprintf("skipped %s, which is not telemetry", path))
}

// isOtherFile reports whether a file whose first record failed with err is clearly not telemetry.
func isOtherFile(path string, err error) bool {
	return !hasTelemetryExtension(path) || errors.Is(err, convert.ErrUnknownFormat) && isOneDocument(path)
}

// isOneDocument reports whether a file consists of one uncompressed JSON document.
func isOneDocument(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()

	in := jsontext.NewDecoder(textfile.NewReader(file), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if err := in.SkipValue(); err != nil {
		return false
	}

	_, err = in.ReadToken()
	return errors.Is(err, io.EOF)
}

func hasTelemetryExtension(path string) bool {
	extensions := []string{".json", ".jsonl", ".ndjson", ".pb", ".binpb", ".proto", ".bin", ".otlp", ".gz", ".zst", ".bundle"}
	return slices.Contains(extensions, strings.ToLower(filepath.Ext(path)))
}

func (in *Input) addBundle(path string, content io.Reader) error {
	if in.Bundle != nil {
		return fmt.Errorf("%s: a bundle cannot be combined with another (%s)", path, in.BundlePath)
	}

	bundle, err := io.ReadAll(io.LimitReader(content, otlpfile.MaxBytes+1))
	if err != nil {
		return err
	}
	if len(bundle) > otlpfile.MaxBytes {
		return fmt.Errorf("%s: a bundle must be at most %d bytes", path, otlpfile.MaxBytes)
	}

	in.BundlePath = path
	in.Bundle = bundle
	return nil
}

func (in *Input) addRequests(path string, content io.Reader) error {
	warnings, err := in.reader.Read(content)
	for _, warning := range warnings {
		in.Warnings = append(in.Warnings, path+": "+warning)
	}

	in.warnOfInvalidItems(path)
	return err
}

func (in *Input) warnOfInvalidItems(source string) {
	if in.invalid > 0 {
		in.Warnings = append(in.Warnings, fmt.Sprintf("%s: skipped %d invalid items, such as %s", source, in.invalid, in.invalidExample))
	}

	if in.untimed > 0 {
		in.Warnings = append(in.Warnings, fmt.Sprintf("%s: %s without a valid start time or duration, such as %s",
			source, phrase.Plural(float64(in.untimed), "span"), in.untimedID))
	}

	in.invalid = 0
	in.invalidExample = ""
	in.untimed = 0
	in.untimedID = ""
}

// addConverted validates and adds a protobuf request.
func (in *Input) addConverted(signal otlp.Signal, body []byte) error {
	var r otlp.Request
	if err := r.Scan(signal, body, nil); err != nil {
		return err
	}
	return in.addRequest(otlpfile.Request{Signal: signal, Body: r.Sanitized(), Rejected: r.Rejections(), IsConverted: true})
}

func (in *Input) addRequest(r otlpfile.Request) error {
	in.isConverted = in.isConverted || r.IsConverted

	for _, rejection := range r.Rejected {
		in.invalid += rejection.Items
		if in.invalidExample == "" {
			in.invalidExample = rejection.Path + ": " + rejection.Text
		}
	}

	untimed, untimedID := r.UntimedSpans()
	in.untimed += untimed
	in.untimedID = cmp.Or(in.untimedID, untimedID)

	in.extend(r)

	parts, err := otlp.Split(r.Signal, r.Body, otlp.Limits{Bytes: maxRequestBytes})
	if err != nil {
		return err
	}

	for _, part := range parts {
		if part.Items == 0 { // all were invalid
			continue
		}
		if err := in.requests.add(otlpfile.Request{Signal: r.Signal, Body: part.Bytes}); err != nil {
			return err
		}
	}
	return nil
}
