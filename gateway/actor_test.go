package gateway_test

import (
	"context"
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/pkg/security/auth"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// actorRecorder reports the actor that a backend would receive with each call.
type actorRecorder struct {
	grpc.ClientConnInterface
	actors chan string
}

func (r actorRecorder) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	md, _ := metadata.FromOutgoingContext(ctx)
	r.actors <- auth.Actor(metadata.NewIncomingContext(context.Background(), md))
	return nil
}

func TestClientCannotForgeActor(t *testing.T) {
	backend := actorRecorder{actors: make(chan string, 1)}
	withBackend := func(d *gateway.Deps) { d.Conn = func(string) grpc.ClientConnInterface { return backend } }
	open, _ := start(t, withBackend)
	forged := base64.StdEncoding.EncodeToString([]byte("eve"))
	header := map[string]string{"Triflow-Actor-Bin": forged, "Grpc-Metadata-Triflow-Actor-Bin": forged}

	for base, want := range map[string]string{open: auth.Anonymous, startWithAuth(t, withBackend): "o"} {
		for _, path := range []string{"/api/v1/notifications:test", remediationv1.NotificationService_TestReceivers_FullMethodName} {
			require.Equal(t, http.StatusOK, requestStatus(t, http.MethodPost, base+path, tokens["operate"], header))
			require.Equal(t, want, <-backend.actors, path)
		}

		conn, err := grpc.NewClient(strings.TrimPrefix(base, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		defer conn.Close()

		ctx := metadata.AppendToOutgoingContext(auth.WithActor(t.Context(), "eve"), "authorization", "Bearer "+tokens["operate"])
		_, err = remediationv1.NewNotificationServiceClient(conn).TestReceivers(ctx, new(remediationv1.TestReceiversRequest))
		require.NoError(t, err)
		require.Equal(t, want, <-backend.actors, "gRPC")
	}
}
