package api

import (
	"testing"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestMergeSamplersSumsByService(t *testing.T) {
	got := mergeSamplers([]*samplingv1.RemoteSampler{
		{Service: "stock", Responses: 1},
		{Service: "cart", Responses: 2},
		{Service: "stock", Responses: 1},
		{Service: "cart", Responses: 2},
	})
	require.EqualExportedValues(t, []*samplingv1.RemoteSampler{{Service: "cart", Responses: 4}, {Service: "stock", Responses: 2}}, got)
}
