package embedded

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

func TestTemplateIsWrittenOnlyWhenItsDefinitionChanges(t *testing.T) {
	s := openStore(t, vfs.NewMem(), "logs", smallOptions)
	defer s.Close()

	db, done, err := s.acquire()
	require.NoError(t, err)
	defer done()

	template := drain.Template{ID: drain.ID{1}, Count: 5, Last: time.Unix(100, 1).UTC(), Example: strings.Repeat("x", 1000)}

	requireRecovered := func() {
		rec, err := s.Recover()
		require.NoError(t, err)
		require.Equal(t, []drain.Template{template}, rec.Templates["cart"])
	}

	addLine := func() (writtenBytes int) {
		template.Count++
		template.Last = template.Last.Add(time.Second)

		before := db.Metrics().WAL.BytesIn
		require.NoError(t, s.Commit(t.Context(), &logstore.Commit{Templates: map[string][]drain.Template{"cart": {template}}}))
		requireRecovered()

		return int(db.Metrics().WAL.BytesIn - before)
	}

	format7, err := json.Marshal(template)
	require.NoError(t, err)
	require.NoError(t, db.Set(templateKey(kindTemplate, "cart", template.ID), format7, nil))
	requireRecovered()

	require.Greater(t, addLine(), len(template.Example))
	require.Less(t, addLine(), len(template.Example))

	template.Severity = 17
	require.Greater(t, addLine(), len(template.Example))
}
