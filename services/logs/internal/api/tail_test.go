package api

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

func TestTailSendsEachRecordOnce(t *testing.T) {
	var state tail
	// Each letter is a record, and "+" marks skipped records.
	for _, step := range []struct{ page, cursor, want string }{
		{"", "", "|"},
		{"", "", ""},
		{"ca", "", "ac|"},
		{"dcba", "", "bd|"}, // b arrived late
		{"edcb", "more", "e|"},
		{"edcb", "more", ""},
		{"zyxw", "more", "+wxyz|"},
	} {
		page := logstore.Page{Cursor: step.cursor}
		for _, id := range step.page {
			page.Logs = append(page.Logs, &logsv1.LogRecord{Id: string(id)})
		}
		var got strings.Builder
		for _, response := range state.advance(page) {
			if response.GetSkipped() {
				got.WriteString("+")
			}

			for _, r := range response.GetLogs() {
				got.WriteString(r.GetId())
			}
			got.WriteString("|")
		}
		require.Equal(t, step.want, got.String(), step.page)
	}
}
