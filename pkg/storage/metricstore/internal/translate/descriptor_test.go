package translate

import (
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func TestVolumeOfAResourceDistinguishesSeriesInBothSpellings(t *testing.T) {
	for label, key := range map[string]string{"k8s_volume_name": "k8s.volume.name", "k8s_pod_volume_name": "k8s.pod.volume.name"} {
		attributes, _ := new(Descriptor).Attributes(labels.FromStrings(label, "data"))
		require.Equal(t, map[string]string{key: "data"}, attributes)
	}
}
