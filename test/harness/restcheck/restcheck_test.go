package restcheck

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVerify(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/pets", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"pets": [{"name": "cat", "legs": 4}, {"name": "catfish", "legs": "0"}, {"name": "hen", "legs": "2"}]}`)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	for _, tc := range []struct{ name, check, wantErr string }{
		{name: "count", check: `{"reduce": "count", "equals": 3}`},
		{name: "sum of numbers and strings", check: `{"field": "legs", "reduce": "sum", "equals": 6}`},
		{name: "maximum", check: `{"field": "legs", "reduce": "max", "min": 4}`},
		{name: "full match", check: `{"where": {"name": "cat"}, "field": "name", "reduce": "list", "equals": ["cat"]}`},
		{name: "empty list", check: `{"where": {"name": "dog"}, "reduce": "list", "equals": []}`},
		{name: "other number", check: `{"reduce": "count", "equals": 2}`, wantErr: "got 3, want 2"},
		{name: "below the minimum", check: `{"reduce": "count", "min": 4}`, wantErr: "want at least 4"},
		{name: "other list", check: `{"field": "name", "reduce": "list", "equals": []}`, wantErr: `"hen"`},
		{name: "no expectation", check: `{"where": {"name": "dog"}, "reduce": "count"}`, wantErr: "got 0"},
		{name: "error status", check: `{"get": "/none", "reduce": "list", "equals": []}`, wantErr: "404"},
		{name: "unknown reduction", check: `{"field": "legs", "reduce": "mean", "equals": 2}`, wantErr: `got "mean"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			check := Check{Get: "/pets", Items: "pets.*"}
			require.NoError(t, json.Unmarshal([]byte(tc.check), &check))

			err := check.Verify(t.Context(), server.URL)
			if tc.wantErr == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.wantErr)
			}
		})
	}
}
