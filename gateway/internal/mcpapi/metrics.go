package mcpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore/querylimit"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	// maxMetricNames, maxSeries and maxSteps let typical names and series fit into a result.
	maxMetricNames, maxSeries, maxSteps = 200, 20, 20
	// stepUnit is the resolution of span metrics. A step is a multiple of it.
	stepUnit = 5 * time.Second
)

type metricNamesArguments struct {
	timeRange
	Contains string `json:"contains,omitempty" jsonschema:"Text in the name, in any case."`
	Service  string `json:"service,omitempty" jsonschema:"Name of a service that has the metric."`
}

func (a API) listMetrics(ctx context.Context, in metricNamesArguments) (string, error) {
	start, end, err := parseRange(in.Start, in.End, a.Now())
	if err != nil {
		return "", err
	}

	parameters := url.Values{}
	setTime(parameters, "start", start)
	setTime(parameters, "end", end)
	if in.Service != "" {
		name := entity.ServiceName(a.canonicalName(ctx, in.Service, end))
		parameters["match[]"] = []string{fmt.Sprintf("{service_name=%q}", name), fmt.Sprintf("{service=%q}", name)}
	}

	names, err := a.metricNames(ctx, parameters)
	if err != nil {
		return "", err
	}

	// Dots in OpenTelemetry names are underscores in PromQL.
	text := strings.ToLower(strings.ReplaceAll(in.Contains, ".", "_"))
	var matches []string
	for _, name := range names {
		if strings.Contains(strings.ToLower(name), text) {
			matches = append(matches, name)
		}
	}
	if len(matches) == 0 {
		return noResults, a.checkService(ctx, in.Service)
	}

	var b strings.Builder
	writeSection(&b, "Metrics", matches, maxMetricNames, quote)
	return b.String(), nil
}

// metricNames returns the sorted names that the parameters of a label values request select.
func (a API) metricNames(ctx context.Context, parameters url.Values) (names []string, err error) {
	parameters.Set("name", model.MetricNameLabel)
	_, err = a.callPrometheus(ctx, "label_values", parameters, &names)
	return names, err
}

// callPrometheus decodes the data of a response into data, and returns its annotations.
func (a API) callPrometheus(ctx context.Context, endpoint string, parameters url.Values, data any) (annotations []string, err error) {
	out, err := a.Series.QueryPrometheus(ctx, &anomalyv1.QueryPrometheusRequest{Endpoint: endpoint, Parameters: parameters.Encode()})
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(out.GetData(), data); err != nil {
		return nil, fmt.Errorf("decode result of %s: %w", endpoint, err)
	}
	return slices.Concat(out.GetWarnings(), out.GetInfos()), nil
}

// setTime sets a parameter unless t is nil.
func setTime(parameters url.Values, name string, t *timestamppb.Timestamp) {
	if t != nil {
		parameters.Set(name, t.AsTime().Format(time.RFC3339Nano))
	}
}

type queryArguments struct {
	Query string `json:"query" jsonschema:"A PromQL expression that returns an instant vector or a scalar."`
	Start string `json:"start,omitempty" jsonschema:"Start of a range query with up to 21 points, in RFC 3339 format or such as now-10m. Without it, the query is evaluated once, at the end."`
	End   string `json:"end,omitempty" jsonschema:"In the format of start. Defaults to now."`
}

func (a API) queryMetrics(ctx context.Context, in queryArguments) (string, error) {
	start, end, err := parseRange(in.Start, cmp.Or(in.End, "now"), a.Now())
	if err != nil {
		return "", err
	}

	if err := querylimit.CheckText(ctx, in.Query); err != nil {
		return "", rpc.InvalidArgument("query", err.Error())
	}

	expr, err := parser.NewParser(parser.Options{}).ParseExpr(in.Query)
	if err != nil {
		return "", rpc.InvalidArgument("query", err.Error())
	}
	if t := expr.Type(); t != parser.ValueTypeVector && t != parser.ValueTypeScalar {
		return "", rpc.InvalidArgument("query", fmt.Sprintf("must return an instant vector or a scalar, got %s; set start for a range", parser.DocumentedType(t)))
	}

	// An instant query is a range with one point, so that every result is a matrix.
	r := newSteps(cmp.Or(start, end).AsTime(), end.AsTime())
	parameters := url.Values{"query": {in.Query}, "step": {model.Duration(r.step).String()}}
	setTime(parameters, "start", timestamppb.New(r.first))
	setTime(parameters, "end", timestamppb.New(r.last))

	var data struct{ Result model.Matrix }
	annotations, err := a.callPrometheus(ctx, "query_range", parameters, &data)
	if err != nil {
		return "", err
	}

	var b strings.Builder
	writeSection(&b, "Warnings", annotations, maxSectionLines, quote)
	if len(data.Result) == 0 {
		return b.String() + noResults, a.checkSelectors(ctx, expr)
	}
	writeMatrix(&b, data.Result, r)
	return b.String(), nil
}

// steps holds the evaluation times of a query.
type steps struct {
	first, last time.Time
	step        time.Duration
}

// newSteps returns up to maxSteps+1 times in [start, end]. The last one is end.
func newSteps(start, end time.Time) steps {
	length := end.Sub(start)
	step := max(stepUnit, (length/maxSteps + stepUnit - 1).Truncate(stepUnit))
	return steps{first: end.Add(-length.Truncate(step)), last: end, step: step}
}

// checkSelectors returns NOT_FOUND if a selector of expr names an unknown metric or service.
func (a API) checkSelectors(ctx context.Context, expr parser.Expr) error {
	known, err := a.metricNames(ctx, url.Values{})
	if err != nil {
		return err
	}

	services := make(map[string]bool)
	for _, selector := range parser.ExtractSelectors(expr) {
		metric := requiredValue(selector, model.MetricNameLabel)
		if metric != "" && !slices.Contains(known, metric) {
			return unknownNameError("metric", metric, known, "list_metrics")
		}

		services[requiredValue(selector, "service_name")] = true

		// In the metrics of an application, this label can have any meaning.
		if strings.HasPrefix(metric, "triflow_") || strings.HasPrefix(metric, "traces_") {
			services[requiredValue(selector, "service")] = true
		}
	}

	for _, service := range slices.Sorted(maps.Keys(services)) {
		if err := a.checkService(ctx, service); err != nil {
			return err
		}
	}
	return nil
}

// requiredValue returns the value that a selector requires of a label, or "".
func requiredValue(selector []*labels.Matcher, label string) string {
	for _, m := range selector {
		if m.Name == label && m.Type == labels.MatchEqual {
			return m.Value
		}
	}
	return ""
}

// writeMatrix writes the series with the highest values. Labels that all series share are written once.
func writeMatrix(b *strings.Builder, matrix model.Matrix, r steps) {
	var layout string
	switch length := r.last.Sub(r.first); {
	case length == 0:
		fmt.Fprintf(b, "time=%s\n", r.last.Format(time.RFC3339))
	case length < 24*time.Hour:
		layout = time.TimeOnly
	default:
		layout = "2006-01-02T15:04"
	}
	if layout != "" {
		fmt.Fprintf(b, "start=%s end=%s step=%v\n", r.first.Format(time.RFC3339), r.last.Format(time.RFC3339), r.step)
	}

	common := commonLabels(matrix)
	if len(common) > 0 {
		fmt.Fprintf(b, "Labels of all series: %s\n", formatLabels(common, nil))
	}

	slices.SortStableFunc(matrix, func(a, b *model.SampleStream) int { return cmp.Compare(peak(b), peak(a)) })
	writeSection(b, "Series, highest first", matrix, maxSeries, func(s *model.SampleStream) string {
		return formatLabels(s.Metric, common) + formatPoints(s, layout)
	})
}

// peak returns the highest value of a series, or NaN if it has none.
func peak(s *model.SampleStream) float64 {
	highest := math.NaN()
	for _, p := range s.Values {
		if cmp.Less(highest, float64(p.Value)) {
			highest = float64(p.Value)
		}
	}
	return highest
}

// commonLabels returns the labels that have the same value in all series of a non-empty matrix.
func commonLabels(matrix model.Matrix) model.Metric {
	common := matrix[0].Metric.Clone()
	for _, s := range matrix {
		for name, value := range common {
			if s.Metric[name] != value {
				delete(common, name)
			}
		}
	}
	return common
}

// formatLabels returns the labels of a series that are not in omitted.
func formatLabels(all, omitted model.Metric) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if _, isOmitted := omitted[name]; !isOmitted {
			pairs = append(pairs, string(name)+"="+quote(string(all[name])))
		}
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

// formatPoints returns the values of a series, each with its UTC time unless layout is empty.
func formatPoints(s *model.SampleStream, layout string) string {
	prefix := func(t model.Time) string {
		if layout == "" {
			return " "
		}
		return " " + t.Time().UTC().Format(layout) + "="
	}

	var b strings.Builder
	for _, p := range s.Values {
		b.WriteString(prefix(p.Timestamp) + formatNumber(float64(p.Value)))
	}

	for _, p := range s.Histograms {
		count, sum := float64(p.Histogram.Count), float64(p.Histogram.Sum)
		fmt.Fprintf(&b, "%shistogram(count=%s,sum=%s)", prefix(p.Timestamp), formatNumber(count), formatNumber(sum))
	}
	return b.String()
}
