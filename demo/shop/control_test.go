package shop

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestControlTogglesFaults(t *testing.T) {
	s := simulatedShop(t)
	request := func(method, path string) (int, string) {
		w := httptest.NewRecorder()
		s.controlHandler().ServeHTTP(w, httptest.NewRequest(method, path, nil))
		return w.Code, w.Body.String()
	}
	list := func() map[Kind]faultView {
		status, body := request("GET", "/faults")
		require.Equal(t, 200, status)
		var views []faultView
		require.NoError(t, json.Unmarshal([]byte(body), &views))

		byKind := map[Kind]faultView{}
		for _, v := range views {
			byKind[v.Kind] = v
		}
		return byKind
	}

	require.Len(t, list(), len(Faults()))
	require.False(t, list()[SlowLeaf].Active)
	require.Equal(t, "stock-db", list()[SlowLeaf].Target)

	status, _ := request("PUT", "/faults/slow-leaf?target=search")
	require.Equal(t, 200, status)
	require.True(t, s.faults.affects(SlowLeaf, "search"))
	require.True(t, list()[SlowLeaf].Active)
	require.Equal(t, "search", list()[SlowLeaf].Target)
	require.NotNil(t, list()[SlowLeaf].Since)

	status, _ = request("DELETE", "/faults/slow-leaf")
	require.Equal(t, 200, status)
	require.False(t, list()[SlowLeaf].Active)
	require.Nil(t, list()[SlowLeaf].Since)
}

func TestControlRejectsInvalidFaults(t *testing.T) {
	s := simulatedShop(t)
	for _, tc := range []struct{ method, path, want string }{
		{"PUT", "/faults/flood", `unknown fault "flood": must be one of slow-leaf, failing-service, saturation, lost-context, retry-storm`},
		{"DELETE", "/faults/flood", `unknown fault "flood": must be one of slow-leaf`},
		{"PUT", "/faults/slow-leaf?target=warehouse", `invalid fault-target "warehouse" for slow-leaf: must be one of storefront, catalog`},
		{"PUT", "/faults/lost-context?target=stock-db", `invalid fault-target "stock-db" for lost-context: must be one of storefront`},
	} {
		t.Run(tc.method+" "+tc.path, func(t *testing.T) {
			w := httptest.NewRecorder()
			s.controlHandler().ServeHTTP(w, httptest.NewRequest(tc.method, tc.path, nil))
			require.Equal(t, http.StatusBadRequest, w.Code)
			var body map[string]string
			require.NoError(t, json.Unmarshal(w.Body.Bytes(), &body))
			require.True(t, strings.HasPrefix(body["error"], tc.want), body["error"])
		})
	}
}

func TestControlHelpListsFaults(t *testing.T) {
	s := simulatedShop(t)
	w := httptest.NewRecorder()
	s.controlHandler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))

	for _, f := range Faults() {
		require.Contains(t, w.Body.String(), f.Description)
	}
}

// requestStatus sends a request and returns the response status code.
func requestStatus(t *testing.T, method, url string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	require.NoError(t, err)
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	_, err = io.Copy(io.Discard, res.Body)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	http.DefaultClient.CloseIdleConnections()
	return res.StatusCode
}
