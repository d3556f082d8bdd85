package api

import (
	"testing"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestMergeSamplersSumsByService(t *testing.T) {
	got := mergeSamplers([]*samplingv1.RemoteSampler{
		{Service: "stock", Answers: 1},
		{Service: "cart", Answers: 2},
		{Service: "stock", Answers: 1},
		{Service: "cart", Answers: 2},
	})
	require.EqualExportedValues(t, []*samplingv1.RemoteSampler{{Service: "cart", Answers: 4}, {Service: "stock", Answers: 2}}, got)
}
