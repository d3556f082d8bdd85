package incidentcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/spanseries"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// period is the time range [from, until).
type period struct{ from, until time.Time }

// intersect returns the part of p within other, and whether there is one.
func (p period) intersect(other period) (period, bool) {
	if p.from.Before(other.from) {
		p.from = other.from
	}
	if p.until.After(other.until) {
		p.until = other.until
	}
	return p, p.from.Before(p.until)
}

// coverage lists disjoint periods in ascending order.
type coverage []period

// within returns the total time of c that lies within p.
func (c coverage) within(p period) (total time.Duration) {
	for _, covered := range c {
		if part, ok := covered.intersect(p); ok {
			total += part.until.Sub(part.from)
		}
	}
	return total
}

// observation describes when the server had data.
type observation struct {
	// span reaches from the first to the last telemetry.
	span period
	// covered holds the parts of span in which any service handled requests.
	covered coverage
	// firstSeen holds the time of the first telemetry by service ID.
	firstSeen map[string]time.Time
}

// observe finds the parts of window for which the server has data.
func (c Availability) observe(ctx context.Context, window period) (observation, error) {
	o := observation{span: period{window.until, window.from}, firstSeen: make(map[string]time.Time)}
	req := &assemblyv1.ListEntitiesRequest{Kind: assemblyv1.EntityKind_ENTITY_KIND_SERVICE, StartTime: timestamppb.New(window.from), PageSize: 1000}
	services, err := cli.AllPages(ctx, "services", c.Assembly().ListEntities, req, &req.PageToken)
	if err != nil {
		return o, err
	}

	for _, e := range services.GetEntities() {
		first, last := e.GetFirstSeenTime().AsTime(), e.GetLastSeenTime().AsTime()
		for _, id := range e.GetServiceIds() {
			o.firstSeen[id] = first
		}
		if first.Before(o.span.from) {
			o.span.from = first
		}
		if last.After(o.span.until) {
			o.span.until = last
		}
	}

	span, ok := o.span.intersect(window)
	if !ok {
		return o, nil
	}

	covered, err := c.requestCoverage(ctx, span)
	o.span, o.covered = span, covered
	return o, err
}

// requestCoverage divides span into at most 1000 steps of at least 30 s, and returns those at whose
// end any service handled requests. This excludes the time during which Triflow was not running.
func (c Availability) requestCoverage(ctx context.Context, span period) (coverage, error) {
	step := max(30*time.Second, span.until.Sub(span.from)/1000).Round(time.Second)
	form := url.Values{
		"query": {fmt.Sprintf(`count(increase(%s{%s!="",%s=""}[%.0fs]) > 0)`,
			spanseries.InFlight, spanseries.Service, spanseries.SpanName, min(step, 5*time.Minute).Seconds())},
		"start": {strconv.FormatInt(span.from.Add(step).Unix(), 10)},
		"end":   {strconv.FormatInt(span.until.Add(step).Unix(), 10)},
		"step":  {fmt.Sprintf("%.0f", step.Seconds())},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(c.Server, "/")+"/prometheus/api/v1/query_range?"+form.Encode(), http.NoBody)
	if err != nil {
		return nil, fmt.Errorf("query requests: %w", err)
	}

	resp, err := c.AnalysisClient().Do(req)
	if err != nil {
		return nil, fmt.Errorf("query requests: %w", err)
	}
	defer resp.Body.Close()
	var body struct {
		Error string
		Data  struct{ Result model.Matrix }
	}
	err = json.NewDecoder(resp.Body).Decode(&body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("query requests: %s: %s", resp.Status, body.Error)
	}
	if err != nil {
		return nil, fmt.Errorf("query requests: %w", err)
	}
	var covered coverage
	for _, series := range body.Data.Result { // count returns at most one
		for _, sample := range series.Values {
			end := sample.Timestamp.Time()
			if p, ok := span.intersect(period{end.Add(-step), end}); ok {
				covered = append(covered, p)
			}
		}
	}
	return covered, nil
}
