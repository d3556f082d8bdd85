package cases

import (
	"context"
	"fmt"
	"math"
	"net/url"
	"strings"

	collectortracev1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// checkQuality checks the data quality statistics of a sender.
func checkQuality(r *run, want any) (failures []error) {
	w, _ := want.(map[string]any)
	for key, value := range w {
		switch key {
		case "service":
		case "accuracy_violations":
			got, err := r.violations(fmt.Sprint(w["service"]))
			if err == nil {
				err = equal(got, value)
			}

			failures = append(failures, nonNil(err)...)
		case "completeness_below_1":
			failures = append(failures, r.checkTraces(func(t *trace) error { return equal(t.Summary.Completeness < 1, value) })...)
		default:
			failures = append(failures, unknown("quality "+key))
		}
	}
	return failures
}

// violations returns the number of items from a service that were invalid or implausible.
func (r *run) violations(service string) (int, error) {
	var list struct {
		Senders []struct {
			Service, Accepted string
			Rejected          []struct{ Items string }
			Quality           struct{ Accuracy *float64 }
		}
	}
	found, err := r.server.getJSON("/api/v1/ingestion/senders?service="+url.QueryEscape(service), &list)
	if err != nil || !found {
		return 0, notExposed("quality accuracy_violations")
	}

	hasAccuracy := len(list.Senders) > 0 && list.Senders[0].Quality.Accuracy != nil
	if !hasAccuracy {
		return 0, notExposed("quality accuracy_violations")
	}

	s := list.Senders[0]
	items := number(s.Accepted)
	for _, rejected := range s.Rejected {
		items += number(rejected.Items)
	}
	return int(math.Round((1 - *s.Quality.Accuracy) * float64(items))), nil
}

// checkAnomaly checks the number of anomalies on a metric. Scores count as finite if all responses
// are valid JSON.
func checkAnomaly(r *run, want any) (failures []error) {
	w, _ := want.(map[string]any)
	var list struct {
		Anomalies []struct{ Series struct{ Name string } }
	}
	if _, err := r.server.getJSON("/api/v1/anomalies", &list); err != nil {
		return []error{err}
	}

	alerts := 0
	for _, a := range list.Anomalies {
		if a.Series.Name == w["metric"] {
			alerts++
		}
	}

	for key, value := range w {
		switch {
		case key == "metric":
		case key == "alerts":
			failures = append(failures, nonNil(equal(alerts, value))...)
		case strings.HasPrefix(key, "score_at_") && value == "finite":
			failures = append(failures, nonNil(r.queriesAreJSON())...)
		default:
			failures = append(failures, unknown("anomaly "+key))
		}
	}
	return failures
}

// reexport sends the stored spans back using the standard protobuf encoder, which rejects invalid
// messages.
func (r *run) reexport(ctx context.Context) error {
	for _, id := range r.traceIDs() {
		code, text, err := r.server.getRaw("/api/v1/traces/" + id)
		if err != nil || code != 200 {
			return fmt.Errorf("trace %s: %d %w", id, code, err)
		}

		body, err := encodeRequest(text)
		if err != nil {
			return fmt.Errorf("trace %s: %w", id, err)
		}

		a, err := r.server.sendGRPC(ctx, step{Path: "/v1/traces", Body: body})
		if err != nil || !a.ok() || len(a.body) > 0 {
			return fmt.Errorf("trace %s: %v %q %w", id, a.grpc, a.body, err)
		}
	}
	return nil
}

// encodeRequest converts a trace from the API to an export request using the generated code.
func encodeRequest(text []byte) ([]byte, error) {
	b, _, err := otlp.Transcode(nil, otlp.SignalTraces, text, math.MaxInt)
	if err != nil {
		return nil, err
	}
	var m collectortracev1.ExportTraceServiceRequest
	if err := proto.Unmarshal(b, &m); err != nil {
		return nil, err
	}
	return proto.Marshal(&m)
}
