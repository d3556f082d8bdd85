package spancount

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNameImpliesLongRunning(t *testing.T) {
	for name, want := range map[string]bool{
		"GET /v1/watch/pods": true, "StreamingPull": true, "/triflow.v1.Live/WatchDocuments": true, "long-poll": true, "SSE events": true,
		"GET /upstream": false, "GET /": false, "watchmaker.list": false, "": false,
	} {
		require.Equal(t, want, nameImpliesLongRunning(name), name)
	}
}
