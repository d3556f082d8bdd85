package api

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestRejectsInvalidReport(t *testing.T) {
	good := func() *samplingv1.ReportTrafficRequest {
		return &samplingv1.ReportTrafficRequest{Node: "n", Sequence: 1, Period: durationpb.New(time.Second)}
	}
	require.NoError(t, validateReport(good()))

	for want, change := range map[string]func(*samplingv1.ReportTrafficRequest){
		"node: must be 1 to 64 characters, got 0": func(r *samplingv1.ReportTrafficRequest) { r.Node = "" },
		"sequence: must be positive":              func(r *samplingv1.ReportTrafficRequest) { r.Sequence = 0 },
		"period: must be positive, got 0s":        func(r *samplingv1.ReportTrafficRequest) { r.Period = nil },
		"keys: 10001 elements exceed the limit of 10000": func(r *samplingv1.ReportTrafficRequest) {
			r.Keys = make([]*samplingv1.KeyTraffic, maxReportElements+1)
		},
		"keys[0].spans: must be finite and non-negative, got NaN": func(r *samplingv1.ReportTrafficRequest) {
			r.Keys = []*samplingv1.KeyTraffic{{Spans: math.NaN()}}
		},
		"roots[0].adjusted: must be finite and non-negative, got -1": func(r *samplingv1.ReportTrafficRequest) {
			r.Roots = []*samplingv1.RootTraffic{{Adjusted: -1}}
		},
	} {
		r := good()
		change(r)
		err := validateReport(r)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, want)
	}
}
