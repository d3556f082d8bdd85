package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/opinion/chat"
)

func TestScoresAnswersFromFilesAndFromAModel(t *testing.T) {
	const (
		labels = `[
			{"name":"first", "start_unix":0, "end_unix":60, "entities":["db:5432"]},
			{"name":"harmless", "start_unix":100, "end_unix":160},
			{"name":"second", "start_unix":200, "end_unix":260, "entities":["web"]},
			{"name":"missed", "start_unix":400, "end_unix":460, "entities":["web"]}]`
		page = `{"messages":[{"time":"1970-01-01T00:%sZ", "kind":"INCIDENT_MESSAGE_KIND_OPENED", "severity":"SEVERITY_WARNING", "serviceId":"web",
			"verdict":"VERDICT_CONFIRMED", "difference":{"facts":[{"text":"Calls fail."}], "entities":[{"id":"db", "name":"the database of web", "aliases":["db:5432"]}]}}]}`
		answer = `{"facts":[1], "what_happened":"It is full.", "entity":"the database of web"}`
	)

	recording := t.TempDir()
	incidents := fmt.Sprintf(`{"incidents":[`+page+","+page+","+page+","+page+"]}", "00:20", "00:40", "02:00", "03:40")

	require.NoError(t, os.WriteFile(filepath.Join(recording, "faults.json"), []byte(labels), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(recording, "triflow"), []byte("#!/bin/sh\necho '"+incidents+"'"), 0o700))

	e := evaluation{Dir: t.TempDir(), Binary: filepath.Join(recording, "triflow"), Recordings: []string{recording}}

	report := func() string {
		var out strings.Builder
		require.NoError(t, e.run(t.Context(), &out))

		return out.String()
	}

	first := report()
	require.Contains(t, first, "Repeated, late or false pages of "+filepath.Base(recording)+": 2.")
	require.Contains(t, first, "Of 3 faults, 2 have a page, and 1 of these pages name the right entity.\nWrong, but confirmed: 1.")
	require.Contains(t, first, "The model: 0 right, 0 wrong, 0 unknown, 0 discarded, 2 unanswered.")
	require.FileExists(t, filepath.Join(e.Dir, "002.prompt.txt"))
	require.ErrorContains(t, e.run(t.Context(), nil), "is not empty")

	e.Recordings = nil
	require.NoError(t, os.WriteFile(filepath.Join(e.Dir, "002.answer.txt"), []byte("No idea."), 0o600))

	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"choices":[{"message":{"content":%q}}]}`, answer)
	}))
	defer model.Close()

	e.Model = chat.Config{URL: settings.URL(model.URL), Name: "small", Timeout: time.Minute}
	require.Contains(t, report(), "The model: 1 right, 0 wrong, 0 unknown, 1 discarded, 0 unanswered.")
}
