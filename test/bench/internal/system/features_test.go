package system

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFeaturesHaveValidRequests(t *testing.T) {
	for _, f := range features(storedData{start: time.Unix(0, 0).UTC(), end: time.Unix(60, 0).UTC()}) {
		if f.method != "" {
			_, _, err := f.rpc()
			require.NoError(t, err, f.title)
		}
	}
}

func TestNestedFieldsBecomeDottedParameters(t *testing.T) {
	query := url.Values{}
	addParameters(query, "", fields{"step": "5s", "traces": fields{"service": "cart"}})
	require.Equal(t, "step=5s&traces.service=cart", query.Encode())
}
