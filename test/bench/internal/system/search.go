package system

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
)

const (
	// searchRange is the time range of the stored traces.
	searchRange = 10 * time.Hour
	// Each search runs searchCalls times or for searchBudget, whichever ends first.
	searchCalls, searchBudget = 40, 4 * time.Second
	searchLimit               = 20
)

// search is a type of search, whose parameters are random.
type search struct {
	title      string
	parameters func(*rand.Rand) url.Values
}

func (s *Storage) searches() []search {
	service := func(r *rand.Rand) string { return loadgen.VariedService(1 + r.IntN(loadgen.VariedServices-1)) }
	formatted := func(parameter, format string, from, n uint64) func(*rand.Rand) url.Values {
		return func(r *rand.Rand) url.Values { return url.Values{parameter: {fmt.Sprintf(format, from+r.Uint64N(n))}} }
	}
	return []search{
		{"service", func(r *rand.Rand) url.Values { return url.Values{"service": {service(r)}} }},
		{"service and operation", func(r *rand.Rand) url.Values {
			return url.Values{"service": {service(r)}, "operation": {loadgen.VariedOperation(r.IntN(loadgen.VariedOperations))}}
		}},
		{"errors of a service (0.2 %)", func(r *rand.Rand) url.Values {
			return url.Values{"service": {service(r)}, "status": {"STATUS_FILTER_ERROR"}}
		}},
		{"minimum duration (0.1 %)", formatted("min_duration", "1.%ds", 700, 100)},
		{"common attribute value (8 %)", formatted("attribute", "thread.name=worker-%d", 0, 100)},
		{"rare attribute value (0.001 %)", formatted("attribute", "user.id=user-%08x", 0, loadgen.VariedUsers)},
		{"attribute value of one trace", formatted("filter", `span.url.path = "/orders/%d"`, 1e9, s.spans()/loadgen.SpansPerTrace)},
		{"attribute value, no match", formatted("attribute", "user.id=user-%08x", loadgen.VariedUsers, loadgen.VariedUsers)},
		{"service, no match", formatted("service", "absent-%d", 0, 100)},
		{"numeric comparison (2 %)", formatted("filter", "span.http.response.status_code >= %d", 400, 101)},
		{"regexp (0.3 %)", formatted("filter", `span.user.id =~ "user-0000%02x.*"`, 0, 256)},
		{"numeric comparison, no match", formatted("filter", "span.http.response.status_code >= %d", 600, 100)},
		{"regexp, no match", formatted("filter", `span.user.id =~ "admin-%d.*"`, 0, 100)},
		{"regexp on few values, no match", formatted("filter", `span.server.address =~ "[a-z]{%d}[.].*"`, 9, 100)},
		{"word in any case, no match", formatted("filter", `span.url.path =~ "(?i).*admin.*%d"`, 0, 100)},
		{"negation, no match", formatted("query", "server.port!=8080 server.port!=%d", 0, 100)},
		{"digits within a value, no match", formatted("filter", `span.url.path =~ ".*/%d"`, 2e9, 100)},
		{"numeric interval between values, no match", formatted("filter", "span.http.response.status_code > 200 && span.http.response.status_code < %d", 300, 100)},
	}
}

// MeasureSearch measures the searches whose engine and title match rows, which may be nil. It keeps the
// data in directories named triflow-search-* and reuses them, because storing the spans takes minutes.
func (s *Storage) MeasureSearch(ctx context.Context, env report.Environment, rows *regexp.Regexp) (report.Section, error) {
	text := fmt.Sprintf(`%s
One `+"`triflow all`"+` process holds %s spans that cover %v. Each search goes through the REST API with
random parameters, %d times or for %v, and follows page tokens until it has %d traces or reaches the
end. Percentages are the share of traces that match. Times are in milliseconds, with a warm page cache.
`, env, report.Thousands(float64(s.spans())), searchRange, searchCalls, searchBudget, searchLimit)
	for _, engine := range []string{"embedded", "ClickHouse"} {
		selected := slices.DeleteFunc(s.searches(), func(q search) bool { return rows != nil && !rows.MatchString(engine+" "+q.title) })
		if len(selected) == 0 {
			continue
		}

		table, err := s.searchEngine(ctx, engine, selected)
		if err != nil {
			return report.Section{}, fmt.Errorf("%s: %w", engine, err)
		}

		text += table
	}
	return report.Section{Title: "Trace search", Text: text}, nil
}

func (s *Storage) searchEngine(ctx context.Context, engine string, searches []search) (text string, err error) {
	dir := filepath.Join(s.Dir, fmt.Sprintf("triflow-search-%s-%d", engine, s.spans()))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("create data directory: %w", err)
	}

	flags := []string{"--data", filepath.Join(dir, "triflow")}
	size := func() (uint64, error) {
		n, err := harness.DirSize(filepath.Join(dir, "triflow", "assembly", "traces"))
		return uint64(n), err
	}
	var server *clickHouse
	if engine == "ClickHouse" {
		if server, err = s.startClickHouse(ctx, filepath.Join(dir, "clickhouse")); err != nil {
			return "", err
		}
		defer func() { err = errors.Join(err, server.Kill()) }()

		flags, size = append(flags, "--clickhouse", server.url), func() (uint64, error) { return server.size(ctx) }
	}

	t, err := s.startKeepingAll(ctx, flags...)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, t.stop()) }()

	end, err := s.fill(ctx, t, server, filepath.Join(dir, "end"))
	if err != nil {
		return "", err
	}

	bytes, err := size()
	if err != nil {
		return "", err
	}

	text = fmt.Sprintf("\nWith %s storage, which uses %d bytes per span:\n\n| Search | last hour, p50 | p95 | all, p50 | p95 | traces found |\n|---|--:|--:|--:|--:|--:|\n", engine, bytes/s.spans())
	rng := rand.New(rand.NewPCG(1, 1))
	cells, _, err := timeCalls(func() (int, error) {
		trace := loadgen.VariedTrace(rng.Uint64N(s.spans() / loadgen.SpansPerTrace))
		return 1, t.call(ctx, http.MethodGet, "/api/v1/traces/"+hex.EncodeToString(trace[:]), nil, new(assemblyv1.GetTraceResponse))
	})
	if err != nil {
		return "", err
	}

	text += "| trace by ID | | |" + cells + " 1.0 |\n"
	for _, q := range searches {
		row, found := "| "+q.title+" |", 0.0
		for _, width := range []time.Duration{time.Hour, searchRange} {
			cells, found, err = timeCalls(func() (int, error) { return t.search(ctx, q.parameters(rng), end.Add(-width)) })
			if row += cells; err != nil {
				return "", fmt.Errorf("%s: %w", q.title, err)
			}
		}

		row += fmt.Sprintf(" %.1f |\n", found)
		if _, err := fmt.Fprint(s.Progress, engine, " ", row); err != nil {
			return "", err
		}

		text += row
	}
	return text, nil
}

// fill stores the spans unless the file exists, and returns the end of their time range, which the file
// records. server is nil for embedded storage.
func (s *Storage) fill(ctx context.Context, t *triflow, server *clickHouse, file string) (time.Time, error) {
	if text, err := os.ReadFile(file); err == nil {
		return time.Parse(time.RFC3339, string(text))
	}

	end := time.Now().Truncate(time.Second)
	if err := s.send(ctx, t.otlpHTTP, end.Add(-searchRange), searchRange/time.Duration(s.batches())); err != nil {
		return end, err
	}

	l, err := t.drain(ctx, s.spans())
	if err = errors.Join(err, l.check(s.spans())); err != nil {
		return end, err
	}

	used, err := t.CPU()
	var serverUsed time.Duration
	if server != nil && err == nil {
		serverUsed, err = awaitIdle(ctx, 0, server.CPU)
	}

	_, printErr := fmt.Fprintf(s.Progress, "stored in %v, with %v of CPU per span in Triflow and %v in ClickHouse\n",
		time.Since(end).Round(time.Second), used/time.Duration(s.spans()), serverUsed/time.Duration(s.spans()))
	return end, errors.Join(err, printErr, os.WriteFile(file, []byte(end.Format(time.RFC3339)), 0o600))
}

// search returns the number of traces found, up to searchLimit.
func (t *triflow) search(ctx context.Context, parameters url.Values, from time.Time) (found int, err error) {
	parameters.Set("start_time", from.Format(time.RFC3339))
	parameters.Set("page_size", fmt.Sprint(searchLimit))

	for {
		var page assemblyv1.SearchTracesResponse
		if err := t.call(ctx, http.MethodGet, "/api/v1/traces?"+parameters.Encode(), nil, &page); err != nil {
			return 0, err
		}
		if found += len(page.GetTraces()); found >= searchLimit || page.GetNextPageToken() == "" {
			return min(found, searchLimit), nil
		}
		parameters.Set("page_token", page.GetNextPageToken())
	}
}

// timeCalls returns table cells with the median and 95th percentile latency, and the mean result.
func timeCalls(call func() (int, error)) (cells string, mean float64, err error) {
	var latencies []time.Duration
	total := 0
	for end := time.Now().Add(searchBudget); len(latencies) < searchCalls && time.Now().Before(end); {
		start := time.Now()
		n, err := call()
		if err != nil {
			return "", 0, err
		}

		latencies, total = append(latencies, time.Since(start)), total+n
	}
	slices.Sort(latencies)
	return fmt.Sprintf(" %d | %d |", report.Quantile(latencies, 0.5).Milliseconds(), report.Quantile(latencies, 0.95).Milliseconds()), float64(total) / float64(len(latencies)), nil
}
