package operation

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/remediation/hook"
	"github.com/triflow/triflow/pkg/security/signature"
)

// api is a control API with the single service "cart".
type api struct {
	t       *testing.T
	mux     *http.ServeMux
	key     signature.Key // signs requests
	applied []State
}

func newAPI(t *testing.T) *api {
	a := &api{t: t, mux: http.NewServeMux(), key: signature.Key("secret")}
	NewController(map[string]State{"cart": {Version: "2", PreviousVersion: "1", Replicas: 1}}, func(_ string, _, to State) error {
		a.applied = append(a.applied, to)
		return nil
	}).Register(a.mux, a.key)
	return a
}

func (a *api) post(status int, path string, body []byte) []byte {
	a.t.Helper()

	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body))
	signature.Sign(r.Header, a.key, "id", time.Now(), body)
	a.mux.ServeHTTP(w, r)
	require.Equal(a.t, status, w.Code, "%s: %s", path, w.Body)
	return w.Body.Bytes()
}

func (a *api) call(status int, phase hook.Phase, operation, stateVersion string) (res hook.Response) {
	a.t.Helper()

	body, err := json.Marshal(hook.Request{
		Phase: phase, IdempotencyKey: operation + string(phase), ApplyKey: operation + string(hook.Apply), StateVersion: stateVersion,
		Service: "cart", Data: map[string]string{"operation": operation, "replicas": "4"},
	})
	require.NoError(a.t, err)
	require.NoError(a.t, json.Unmarshal(a.post(status, "/webhook", body), &res))
	return res
}

func TestInvalidOperationsChangeNothing(t *testing.T) {
	a := newAPI(t)
	a.post(http.StatusOK, "/services/cart/rollback", nil)
	a.post(http.StatusUnprocessableEntity, "/services/cart/rollback", nil)
	a.post(http.StatusNotFound, "/services/bank/restart", nil)

	for _, operation := range []string{"delete", "scale", "scale?replicas=0", "scale?replicas=9"} {
		a.post(http.StatusBadRequest, "/services/cart/"+operation, nil)
	}
	a.call(http.StatusBadRequest, "", "restart", "")
	a.key = signature.Key("other")
	a.call(http.StatusUnauthorized, hook.Apply, "restart", "")
	require.Equal(t, []State{{Version: "1", Replicas: 1, Generation: 1}}, a.applied)
}

func TestWebhookAppliesAndUndoesOnce(t *testing.T) {
	restored := State{Version: "2", PreviousVersion: "1", Replicas: 1, Generation: 2}
	for operation, want := range map[string]struct {
		summary string
		states  []State
	}{
		"rollback": {"Roll back cart from 2 to 1", []State{{Version: "1", Replicas: 1, Generation: 1}, restored}},
		"scale":    {"Scale cart from 1 to 4 replicas", []State{{Version: "2", PreviousVersion: "1", Replicas: 4, Generation: 1}, restored}},
		"restart":  {"Restart cart", []State{{Version: "2", PreviousVersion: "1", Replicas: 1, Restarts: 1, Generation: 1}}},
	} {
		t.Run(operation, func(t *testing.T) {
			a := newAPI(t)
			plan := a.call(http.StatusOK, hook.DryRun, operation, "")
			require.Equal(t, want.summary, plan.Summary)
			require.Empty(t, a.applied)

			for _, phase := range []hook.Phase{hook.Apply, hook.Apply, hook.Undo, hook.Undo, hook.Apply} {
				a.call(http.StatusOK, phase, operation, plan.StateVersion)
			}
			require.Equal(t, want.states, a.applied)
		})
	}
}

func TestWebhookPreservesLaterChanges(t *testing.T) {
	a := newAPI(t)
	stale := a.call(http.StatusOK, hook.DryRun, "rollback", "").StateVersion
	newAPI(t).call(http.StatusPreconditionFailed, hook.Apply, "rollback", stale)

	a.call(http.StatusOK, hook.Apply, "scale", "")
	a.call(http.StatusUnprocessableEntity, hook.DryRun, "scale", "")
	a.call(http.StatusPreconditionFailed, hook.Apply, "rollback", stale)
	a.call(http.StatusOK, hook.Undo, "rollback", stale)

	a.post(http.StatusOK, "/services/cart/scale?replicas=2", nil)
	a.call(http.StatusPreconditionFailed, hook.Undo, "scale", "")
	require.Len(t, a.applied, 2)
}
