package cases

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// responseChecks holds the checks on the responses to the latest step.
var responseChecks = map[string]func(r *run, want any) error{
	"http_status": eachResponse(func(a response, want any) error { return a.statusIn(want, []any{want}) }),
	"http_status_in": eachResponse(func(a response, want any) error {
		list, _ := want.([]any)
		return a.statusIn(want, list)
	}),
	"grpc_code": eachResponse(func(a response, want any) error { return a.code(want, []any{want}) }),
	"grpc_code_in": eachResponse(func(a response, want any) error {
		list, _ := want.([]any)
		return a.code(want, list)
	}),
	"error_mentions": eachResponse(response.mentions),
	"error_message": eachResponse(func(a response, want any) error {
		if want != "non_empty" {
			return unknown("error_message " + toJSON(want))
		}
		return errorUnless(a.message() != "", "no message, want one")
	}),
	"partial_success": eachResponse(func(a response, want any) error {
		if want != "unset" {
			return unknown("partial_success " + toJSON(want))
		}

		p, err := a.partial()
		return errors.Join(err, errorUnless(!p.set, "partial_success is %+v, want none", p))
	}),
	"retry_info": eachResponse(func(a response, want any) error {
		given := want != false && want != "absent" && want != "unset"
		return errorUnless(a.hasRetryDelay() == given, "delay given: %v, want %v", a.hasRetryDelay(), toJSON(want))
	}),
	"response_content_type": eachResponse(func(a response, want any) error {
		if a.grpc != nil {
			return nil
		}
		return errorUnless(a.header.Get("Content-Type") == want, "%q, want %v", a.header.Get("Content-Type"), want)
	}),
	"response_header": eachResponse(func(a response, want any) error {
		headers, _ := want.(map[string]any)
		for name, value := range headers {
			if a.header.Get(name) != value {
				return fmt.Errorf("%s %q, want %v", name, a.header.Get(name), value)
			}
		}
		return nil
	}),
	"response_body": eachResponse(func(a response, want any) error { return a.checkBodyFormat(fmt.Sprint(want)) }),
	"accepted": func(r *run, want any) error {
		d := r.last()
		return errorUnless(same(d.after.accepted-d.before.accepted, want), "%d in the ledger, want %v", d.after.accepted-d.before.accepted, want)
	},
	"rejected": func(r *run, want any) error {
		reported := 0
		for _, a := range r.last().responses {
			p, err := a.partial()
			if err != nil {
				return err
			}

			reported += p.rejected
		}

		d := r.last()
		counted := d.after.rejected - d.before.rejected
		return errorUnless(same(reported, want) && same(counted, want), "%d in responses, %d in the ledger, want %v", reported, counted, want)
	},
}

// eachResponse applies check to every response to the latest step.
func eachResponse(check func(a response, want any) error) func(r *run, want any) error {
	return func(r *run, want any) error {
		for _, a := range r.last().responses {
			if err := check(a, want); err != nil {
				return err
			}
		}
		return nil
	}
}

func errorUnless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// statusIn checks the HTTP status. For a request converted to gRPC, OK counts as 200.
func (r response) statusIn(want any, list []any) error {
	got := r.http
	if r.grpc != nil && r.ok() {
		got = 200
	}
	return errorUnless(slices.ContainsFunc(list, func(w any) bool { return same(got, w) }), "%d %s, want %v", got, r.message(), want)
}

// code checks the gRPC code against canonical names such as INVALID_ARGUMENT.
func (r response) code(want any, list []any) error {
	if r.grpc == nil {
		return fmt.Errorf("got an HTTP response, want gRPC code %v", want)
	}

	normalize := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, "_", "")) }
	matches := slices.ContainsFunc(list, func(w any) bool { return normalize(fmt.Sprint(w)) == normalize(r.grpc.Code().String()) })
	return errorUnless(matches, "%s: %s, want %v", r.grpc.Code(), r.grpc.Message(), want)
}

// queryChecks holds the checks on stored data. They are retried for up to queryTimeout.
var queryChecks = map[string]func(r *run, want any) []error{
	"records": func(r *run, want any) (failures []error) {
		list, _ := want.([]any)
		for _, entry := range list {
			spec, _ := entry.(map[string]any)
			if err := r.checkRecord(spec); err != nil {
				failures = append(failures, err)
			}
		}
		return failures
	},
	"trace":           checkTrace,
	"critical_path":   checkCriticalPath,
	"execution_order": checkExecutionOrder,
	"red":             checkRED,
	"series":          checkSeries,
	"quality":         checkQuality,
	"distinct_spans": func(r *run, want any) []error {
		spans, err := r.spans()
		return nonNil(err, errorUnless(same(len(spans), want), "%d, want %v", len(spans), want))
	},
	"duplicates_counted": func(r *run, want any) []error {
		a, err := r.server.ledger()
		return nonNil(err, errorUnless(same(a.duplicates, want), "%d, want %v", a.duplicates, want))
	},
	"anomalies": checkControlAnomalies,
	"anomaly":   checkAnomaly,
	"templates": checkTemplates,
}

func nonNil(errs ...error) []error {
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// checkRecord evaluates one entry of a "records" check.
func (r *run) checkRecord(spec map[string]any) error {
	selector, _ := spec["select"].(map[string]any)
	field, op := fmt.Sprint(spec["field"]), fmt.Sprint(spec["op"])
	fail := func(err error) error {
		if err == nil {
			return nil
		}
		return fmt.Errorf("%s %s: %w", toJSON(selector), field, err)
	}
	found, err := r.selectRecords(selector)
	if err != nil {
		return fail(err)
	}
	if op == "absent" && field == "" {
		return fail(errorUnless(len(found) == 0, "%d found, want none", len(found)))
	}
	if len(found) == 0 {
		return fail(errors.New("not stored"))
	}

	value, present := found[0].field(field)
	if !present {
		return fail(notExposed("field " + field))
	}
	if op == "absent" {
		return fail(errorUnless(value == nil, "%s, want none", toJSON(value)))
	}
	return fail(compare(value, op, spec["value"], r.last().at))
}

// checkRED checks a service's request count and latency over the last minute, allowing 5% quantile
// error.
func checkRED(r *run, want any) []error {
	w, _ := want.(map[string]any)
	requests, p99, err := r.service(fmt.Sprint(w["service"]))
	if err != nil {
		return nonNil(err)
	}

	failures := nonNil(errorUnless(w["request_count"] == nil || same(requests, w["request_count"]), "%d requests, want %v", requests, w["request_count"]))
	if maximum := w["max_duration_ns"]; maximum != nil {
		duration, err := time.ParseDuration(p99)
		limit := time.Duration(number(fmt.Sprint(maximum)))
		failures = append(failures, nonNil(err, errorUnless(float64(duration) <= math.Round(1.05*float64(limit)), "p99 %v, want at most %v", duration, limit))...)
	}

	for key := range w {
		switch key {
		case "service", "window_s", "request_count", "max_duration_ns":
		default:
			failures = append(failures, unknown("red "+key))
		}
	}
	return failures
}
