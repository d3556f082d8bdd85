package budget

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

func FuzzThresholdsRoundTrip(f *testing.F) {
	f.Add(`{"thresholds": [{"policy": "p", "key": "a\u001fb", "threshold": "c"}]}`)
	f.Add(`{"thresholds": [{"threshold": "x"}]}`)
	f.Fuzz(func(t *testing.T, content string) {
		read := DecodeThresholds(content)
		if read == nil {
			return
		}

		for k, v := range read {
			require.Less(t, v, threshold.Threshold(1<<56), "%v", k)
		}
		require.Equal(t, read, DecodeThresholds(EncodeThresholds(read)))
	})
}
