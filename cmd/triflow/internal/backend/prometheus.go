package backend

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	promv1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"

	"github.com/triflow/triflow/pkg/translator/convert"
)

const (
	// assumedInterval is the scrape interval that converts the limit on samples to one on series.
	assumedInterval = 30 * time.Second
	// The limits of one query. A metric with more series has a query of its own.
	queryLength = 15 * time.Minute
	querySeries = 2000
	queryNames  = 40
	// minQueryLength is the range below which a query that is too large is not split.
	minQueryLength = 30 * time.Second
)

// prometheusSource reads raw samples with range selectors, which all servers that implement
// https://prometheus.io/docs/prometheus/latest/querying/api/ support, unlike remote read.
type prometheusSource struct {
	*client
	api     promv1.API
	names   map[string]bool
	samples atomic.Int64
	// needsExactNames is set if the server refuses a regular expression for the metric name, as Google's
	// managed Prometheus does.
	needsExactNames atomic.Bool
}

// prometheusClient implements the api.Client of client_golang.
type prometheusClient struct{ *client }

// URL returns a URL that is relative to the base of the client.
func (prometheusClient) URL(path string, args map[string]string) *url.URL {
	for name, value := range args {
		path = strings.ReplaceAll(path, ":"+name, value)
	}
	return &url.URL{Path: path}
}

// Do sends every request as a GET, which read-only proxies also allow.
func (c prometheusClient) Do(ctx context.Context, req *http.Request) (*http.Response, []byte, error) {
	if err := req.ParseForm(); err != nil {
		return nil, nil, err
	}

	var body jsontext.Value
	if err := c.getJSON(ctx, req.URL.Path, req.Form, &body); err != nil {
		return nil, nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, body, nil
}

func connectPrometheus(ctx context.Context, c *client, whole Range) (source, error) {
	p := &prometheusSource{client: c, api: promv1.NewAPI(prometheusClient{c}), names: map[string]bool{}}

	names, _, _, err := p.api.LabelValues(ctx, model.MetricNameLabel, nil, whole.Start, whole.End)
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		p.names[string(name)] = true
	}
	return p, nil
}

func (p *prometheusSource) read(ctx context.Context, d *download) error {
	maxSeries := d.limits.prometheusSamples / int(d.whole.duration()/assumedInterval)
	ranked := rankFamilies(d, p.families())
	d.begin("Counting series in Prometheus", len(ranked))

	err := forEach(ctx, ranked, func(ctx context.Context, f *family) (err error) {
		f.size, err = p.countSeries(ctx, f.members, d.whole, maxSeries+1)
		d.advance(1)
		return err
	})
	if err != nil {
		return err
	}

	groups := groupNames(selectFamilies(d, ranked, maxSeries, "series"))
	if len(groups) == 0 {
		return nil
	}

	parts := d.whole.split(queryLength)
	d.begin("Reading metrics from Prometheus", (1+len(groups))*len(parts))

	// The resource of a series must be known before its first sample is written.
	for _, part := range parts {
		err := p.query(ctx, d, []string{convert.TargetInfo, convert.Up}, part, func(w *convert.Writer, matrix model.Matrix) error {
			w.AddTargets(matrix)
			return nil
		})
		if err != nil {
			return err
		}
		d.advance(1)
	}

	for _, part := range parts {
		err := forEach(ctx, groups, func(ctx context.Context, names []string) error {
			defer d.advance(1)

			return p.query(ctx, d, names, part, (*convert.Writer).WriteMatrix)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *prometheusSource) families() []*family {
	byName := map[string]*family{}

	for member := range p.names {
		name, isDistribution := convert.Family(member, p.names)
		if byName[name] == nil {
			byName[name] = &family{name: name, isDistribution: isDistribution}
		}

		byName[name].members = append(byName[name].members, member)
	}
	return slices.Collect(maps.Values(byName))
}

// countSeries reads only the index. It may stop counting at limit.
func (p *prometheusSource) countSeries(ctx context.Context, names []string, r Range, limit int) (int, error) {
	var selectors []string
	for _, name := range names {
		selectors = append(selectors, selector([]string{name}))
	}

	series, _, _, err := p.api.Series(ctx, selectors, r.Start, r.End, promv1.WithLimit(uint64(limit)))
	if exceedsQueryLimit(err) {
		return limit, nil
	}
	return len(series), err
}

// exceedsQueryLimit includes the status with which servers reject too many samples or series.
func exceedsQueryLimit(err error) bool {
	return errors.Is(err, errTooLarge) || hasStatus(err, http.StatusUnprocessableEntity)
}

// groupNames returns the metric names of each query.
func groupNames(families []*family) (groups [][]string) {
	series := 0

	for _, f := range families {
		last := len(groups) - 1
		if last >= 0 && len(groups[last]) < queryNames && series+f.size <= querySeries {
			groups[last] = append(groups[last], f.members...)
			series += f.size
		} else {
			groups = append(groups, slices.Clone(f.members))
			series = f.size
		}
	}
	return groups
}

func selector(names []string) string {
	if len(names) == 1 {
		return fmt.Sprintf("{__name__=%q}", names[0])
	}

	var patterns []string
	for _, name := range names {
		patterns = append(patterns, regexp.QuoteMeta(name))
	}
	return fmt.Sprintf("{__name__=~%q}", strings.Join(patterns, "|"))
}

// query passes the samples in r to visit. It splits r if they are too many for one response.
func (p *prometheusSource) query(ctx context.Context, d *download, names []string, r Range, visit func(*convert.Writer, model.Matrix) error) error {
	matrix, err := p.selectNames(ctx, d, names, r)
	if exceedsQueryLimit(err) && r.duration() > minQueryLength {
		half := r.prefix((r.duration() / 2).Truncate(time.Second))
		if err := p.query(ctx, d, names, half, visit); err != nil {
			return err
		}
		return p.query(ctx, d, names, Range{Start: half.End, End: r.End}, visit)
	}
	if err != nil {
		return err
	}

	for _, s := range matrix {
		s.Values = slices.DeleteFunc(s.Values, func(v model.SamplePair) bool { return !r.contains(v.Timestamp.Time()) })
		s.Histograms = slices.DeleteFunc(s.Histograms, func(h model.SampleHistogramPair) bool { return !r.contains(h.Timestamp.Time()) })
		p.samples.Add(int64(len(s.Values) + len(s.Histograms)))
	}
	if limit := overrun * d.limits.prometheusSamples; p.samples.Load() > int64(limit) {
		return fmt.Errorf("the range has more than %d samples; choose a shorter range", limit)
	}
	return d.write(func(w *convert.Writer) error { return visit(w, matrix) })
}

// selectNames returns the samples of some metrics in r, and possibly in the second before it. It uses
// one request if the server allows that.
func (p *prometheusSource) selectNames(ctx context.Context, d *download, names []string, r Range) (model.Matrix, error) {
	if len(names) > 1 && !p.needsExactNames.Load() {
		matrix, err := p.selectRange(ctx, d, selector(names), r)
		if !hasStatus(err, http.StatusBadRequest) {
			return matrix, err
		}

		p.needsExactNames.Store(true)
	}

	var all model.Matrix

	for _, name := range names {
		matrix, err := p.selectRange(ctx, d, selector([]string{name}), r)
		if err != nil {
			return nil, err
		}

		all = append(all, matrix...)
	}
	return all, nil
}

func (p *prometheusSource) selectRange(ctx context.Context, d *download, series string, r Range) (model.Matrix, error) {
	// A range selector includes its start in Prometheus 2 but not in 3, so select more. The caller trims it.
	result, warnings, _, err := p.api.Query(ctx, fmt.Sprintf("%s[%ds]", series, int(r.duration().Seconds())+1), r.End)
	if err != nil {
		return nil, err
	}

	for _, warning := range warnings {
		d.warn("the server reports: %.300s", warning)
	}

	matrix, ok := result.(model.Matrix)
	if !ok || slices.Contains(matrix, nil) {
		return nil, errors.New("the result of a range selector is not a matrix")
	}
	return matrix, nil
}
