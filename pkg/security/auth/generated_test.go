package auth_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/security/auth"
)

// generatedToken is a shared state without sessions.
type generatedToken struct {
	auth.SharedState
	token string
}

func (g generatedToken) Token() string { return g.token }

func TestSenderWithoutTokenReachesOnlyTheDefaultTenant(t *testing.T) {
	tests := []struct {
		name, generated, authorization, tenant string
		want                                   codes.Code
	}{
		{name: "no tenant", generated: adminToken, want: codes.OK},
		{name: "default", generated: adminToken, tenant: "default", want: codes.OK},
		{name: "default with the header of a proxy", generated: adminToken, authorization: "Bearer other", want: codes.OK},
		{name: "default before the token is known", want: codes.OK},
		{name: "no token", generated: adminToken, tenant: "acme", want: codes.Unauthenticated},
		{name: "another spelling of default", generated: adminToken, tenant: "Default", want: codes.Unauthenticated},
		{name: "wrong token", generated: adminToken, authorization: "Bearer other", tenant: "acme", want: codes.Unauthenticated},
		{name: "generated token", generated: adminToken, authorization: "Bearer " + adminToken, tenant: "acme", want: codes.OK},
		{name: "the sender retries until the token is known", authorization: "Bearer " + adminToken, tenant: "acme", want: codes.Unavailable},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			d := deps(slog.DiscardHandler)
			d.Shared = generatedToken{token: tc.generated}

			a, err := auth.NewWithGeneratedToken(auth.Config{}, d)
			require.NoError(t, err)

			got, err := a.AuthorizeSender(t.Context(), tc.authorization, tc.tenant)
			require.Equal(t, tc.want, status.Code(err))

			if tc.want == codes.OK {
				require.Equal(t, tc.tenant, got)
			}
		})
	}
}

func TestTokenIsNotCalledInvalidBeforeItIsKnown(t *testing.T) {
	d := deps(slog.DiscardHandler)
	d.Shared = generatedToken{}

	a, err := auth.NewWithGeneratedToken(auth.Config{}, d)
	require.NoError(t, err)

	_, err = a.Authenticate(t.Context(), "Bearer "+adminToken)
	require.Equal(t, codes.Unavailable, status.Code(err))
}
