package gateway

import (
	"math"
	"net/url"
	"strconv"
	"time"

	"github.com/prometheus/common/model"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// parseSelection parses match[], start, end and limit.
func parseSelection(values url.Values) (*anomalyv1.Selection, error) {
	f := form{values: values}
	sel := &anomalyv1.Selection{Selectors: values["match[]"], StartTime: f.time("start"), EndTime: f.time("end"), Limit: f.count("limit")}
	return sel, f.err
}

// form parses Prometheus API parameters and records the first error. Missing parameters yield zero
// values.
type form struct {
	values url.Values
	err    error
}

func (f *form) fail(name, want string) {
	if f.err == nil {
		f.err = status.Errorf(codes.InvalidArgument, "invalid parameter %q: %q, want %s", name, f.values.Get(name), want)
	}
}

// time parses fractional Unix seconds or RFC 3339. Numbers above 1e11 are treated as milliseconds,
// which Grafana sends when probing for exemplar support.
func (f *form) time(name string) *timestamppb.Timestamp {
	text := f.values.Get(name)
	if text == "" {
		return nil
	}
	if s, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(s) < 1<<50 {
		if s <= 1e11 {
			s *= 1000
		}
		return timestamppb.New(time.UnixMilli(int64(math.Round(s))))
	}
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		f.fail(name, "Unix seconds or a time such as 2026-01-02T15:04:05Z")
		return nil
	}
	return timestamppb.New(t)
}

// duration parses fractional seconds or a duration such as 1h30m.
func (f *form) duration(name string) *durationpb.Duration {
	text := f.values.Get(name)
	if text == "" {
		return nil
	}
	if s, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(s) < math.MaxInt64/1e9 {
		return durationpb.New(time.Duration(s * 1e9))
	}
	d, err := model.ParseDuration(text)
	if err != nil {
		f.fail(name, "seconds or a duration such as 1h30m")
		return nil
	}
	return durationpb.New(time.Duration(d))
}

// count parses a non-negative integer. Zero selects the maximum.
func (f *form) count(name string) int32 {
	text := f.values.Get(name)
	if text == "" {
		return 0
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 {
		f.fail(name, "a non-negative integer")
	}
	return int32(n)
}
