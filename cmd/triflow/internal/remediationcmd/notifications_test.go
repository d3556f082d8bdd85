package remediationcmd

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestFailedReceiverFailsOnlyTheTestCommand(t *testing.T) {
	// Both responses have the same wire format.
	body, err := proto.Marshal(&remediationv1.ListReceiversResponse{Receivers: []*remediationv1.Receiver{
		{Name: "slack-1", Selector: "team=a", LastSuccessTime: &timestamppb.Timestamp{}}, {Name: "slack-2", Pending: 3, Error: "connection refused"},
	}})
	require.NoError(t, err)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/proto")
		w.Write(body)
	}))
	defer server.Close()

	for command, want := range map[string]int{"list": 0, "test": cli.ExitFailed} {
		code, stdout, stderr := clitest.Run[Notifications](command, "--server", server.URL)
		require.Equal(t, want, code, stderr)
		require.Regexp(t, `slack-1 +team=a +0 +1970\S+ +ok\nslack-2 +3 +- +connection refused\n`, stdout)
	}
}
