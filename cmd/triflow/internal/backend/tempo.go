package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/translator/convert"
)

const (
	tempoLimit = 5000
	// maxListedTraces limits the memory for trace IDs, and maxTempoBytes the size of all traces.
	maxListedTraces = 2_000_000
	maxTempoBytes   = 2 << 30
	// lookupMargin widens the range of blocks in which Tempo looks for the spans of a trace.
	lookupMargin = 30 * time.Minute
)

// maxLimitError matches the response to a limit above the setting max_result_limit.
var maxLimitError = regexp.MustCompile(`exceeds max limit (\d+)`)

// tempoSource uses the HTTP API of Tempo 2.0 and later: https://grafana.com/docs/tempo/latest/api_docs/.
type tempoSource struct {
	*client
	limit     string
	readBytes atomic.Int64
}

type tempoTrace struct {
	TraceID           string
	StartTimeUnixNano int64 `json:",string"`
}

func connectTempo(ctx context.Context, c *client, whole Range) (source, error) {
	t := &tempoSource{client: c, limit: strconv.Itoa(tempoLimit)}

	_, err := t.find(ctx, whole.prefix(time.Second))
	if hasStatus(err, http.StatusBadRequest) {
		if match := maxLimitError.FindStringSubmatch(err.Error()); match != nil {
			t.limit = match[1]
			return t, nil
		}
	}
	return t, err
}

// find returns traces that overlap r.
func (t *tempoSource) find(ctx context.Context, r Range) ([]tempoTrace, error) {
	query := unixRange(r)
	query.Set("q", "{}")
	query.Set("limit", t.limit)
	query.Set("spss", "1")

	var response struct{ Traces []tempoTrace }

	err := t.getJSON(ctx, "/api/search", query, &response)
	return response.Traces, err
}

// unixRange returns the parameters start and end in Unix seconds.
func unixRange(r Range) url.Values {
	return url.Values{"start": {strconv.FormatInt(r.Start.Unix(), 10)}, "end": {strconv.FormatInt(r.End.Unix(), 10)}}
}

func (t *tempoSource) read(ctx context.Context, d *download) error {
	all, err := t.list(ctx, d)
	if err != nil {
		return err
	}

	share, err := d.sampleTraces(len(all), d.limits.tempoTraces, "traces")
	if err != nil {
		return err
	}

	var sample []tempoTrace
	for _, trace := range all {
		if float64(xxhash.Sum64String(trace.TraceID)) <= share*math.MaxUint64 {
			sample = append(sample, trace)
		}
	}

	d.begin("Reading traces from Tempo", len(sample))

	var skipped atomic.Int64

	err = forEach(ctx, sample, func(ctx context.Context, trace tempoTrace) error {
		defer d.advance(1)

		err := t.readTrace(ctx, d, trace)
		if err != nil && isUnavailable(err) {
			skipped.Add(1)
			return nil
		}
		return err
	})
	if skipped.Load() > 0 {
		d.warn("skipped %d of %d traces, which were not found or too large", skipped.Load(), len(sample))
	}
	return err
}

// isUnavailable reports whether an error concerns only one trace. See grafana/tempo#3862 for the text.
func isUnavailable(err error) bool {
	return hasStatus(err, http.StatusNotFound) || errors.Is(err, errTooLarge) || strings.Contains(err.Error(), "trace exceeds max size")
}

// list returns each trace that starts in the range once.
func (t *tempoSource) list(ctx context.Context, d *download) (all []tempoTrace, err error) {
	d.begin("Searching Tempo", 1)

	seen := map[string]bool{}
	s := search[tempoTrace]{query: t.find, resolution: time.Second}

	err = s.walk(ctx, d.whole, func(part Range, traces []tempoTrace) error {
		for _, trace := range traces {
			if !seen[trace.TraceID] && d.whole.contains(time.Unix(0, trace.StartTimeUnixNano)) {
				seen[trace.TraceID] = true
				all = append(all, trace)
			}
		}
		if len(all) > maxListedTraces {
			return fmt.Errorf("the range has more than %d traces; choose a shorter range", maxListedTraces)
		}

		d.advance(part.duration().Seconds() / d.whole.duration().Seconds())
		return nil
	})
	s.warnIfTruncated(d)
	return all, err
}

func (t *tempoSource) readTrace(ctx context.Context, d *download, trace tempoTrace) error {
	start := time.Unix(0, trace.StartTimeUnixNano)
	query := unixRange(Range{Start: start.Add(-lookupMargin), End: start.Add(lookupMargin)})

	// Search results omit leading zeros (grafana/tempo#5395).
	body, err := t.get(ctx, fmt.Sprintf("/api/traces/%032s", trace.TraceID), query, "application/protobuf")
	if err != nil {
		return err
	}
	if t.readBytes.Add(int64(len(body))) > maxTempoBytes {
		return fmt.Errorf("the traces exceed %d GiB; choose a shorter range", maxTempoBytes>>30)
	}

	if bytes.HasPrefix(body, []byte("{")) { // a proxy has removed the Accept header
		return d.write(func(w *convert.Writer) error { return w.WriteJSON(body) })
	}

	traces := new(tracev1.TracesData)
	if err := proto.Unmarshal(body, traces); err != nil {
		return fmt.Errorf("trace %s: %w", trace.TraceID, err)
	}
	return d.write(func(w *convert.Writer) error { return w.WriteTraces(traces) })
}
