package change

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/kube"
)

func TestOnlyAnUnreachableWebhookIsToBeRestored(t *testing.T) {
	nextStep := func(message string) string {
		var p evidence.Problem
		p.Reason = kube.RejectedPod
		p.Message = message

		return describe(&p).nextStep
	}

	const restore = "Restore the server of the webhook"

	require.Contains(t, nextStep(`Internal error occurred: failed calling webhook "images.example.com": connection refused`), restore)
	require.NotContains(t, nextStep(`admission webhook "images.example.com" denied the request: the tag is latest`), restore)
}
