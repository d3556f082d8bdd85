package gateway_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAlertWebhookRequiresSendRole(t *testing.T) {
	url := startWithAuth(t) + "/api/v1/alerts"
	require.Equal(t, http.StatusUnauthorized, requestStatus(t, http.MethodPost, url, "", nil))
	require.Equal(t, http.StatusForbidden, requestStatus(t, http.MethodPost, url, tokens["read"], nil))
	require.Equal(t, http.StatusForbidden, requestStatus(t, http.MethodPost, url, tokens["operate"], nil))
	require.NotContains(t, []int{http.StatusUnauthorized, http.StatusForbidden}, requestStatus(t, http.MethodPost, url, tokens["send"], nil))
}
