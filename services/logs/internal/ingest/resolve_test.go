package ingest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

var users = strings.Fields("amber birch cedar dune ember fern grove heath iris juniper kelp larch")

func TestCountsAgreeAfterMergesEvictionsAndRestarts(t *testing.T) {
	cfg, out, random := testConfig(), newSink(), rand.New(rand.NewPCG(1, 2))
	cfg.MaxTemplates, cfg.MaxServices = 12, 1
	in := inMemory(t, cfg, out)
	merged, evicted := false, false

	for position := range uint64(30) {
		var records []*otlplogsv1.LogRecord
		for i := range 1 + random.IntN(2+2*int(position)) {
			n := random.IntN(20)
			body := strings.Repeat(fmt.Sprintf("%cword ", 'a'+n), 1+n)
			if random.IntN(2) == 0 {
				body = "transfer of 10 for " + users[random.IntN(len(users))] + " accepted"
			}

			records = append(records, record(received.Add(-time.Duration(position)*time.Second-time.Duration(i)), body))
		}
		deliver(t, in, batch(position+1, received, request(t, fmt.Sprint("s", position%3), records...)))
		require.NoError(t, in.report(t.Context()))
		if position%4 == 0 {
			require.NoError(t, defaultTenant(t, in).restore())
		}

		listed, series := map[string]uint64{}, map[string]uint64{}
		for _, row := range templates(t, in) {
			listed[row.GetId()] = row.GetCount()
			merged, evicted = merged || len(row.GetMergedIds()) > 0, evicted || row.GetTemplate() == drain.Other
		}

		for key, n := range out.counts {
			series[key.template] += uint64(n)
		}
		require.Equal(t, listed, series)
		require.Equal(t, listed, aggregateByTemplate(t, defaultTenant(t, in)))
	}
	require.True(t, merged && evicted)
	logs := defaultTenant(t, in)
	for _, row := range templates(t, in) {
		q := logstore.Query{Limit: 1000, ScanLimit: 10_000, Templates: make([]drain.ID, 1)}
		require.NoError(t, q.Templates[0].UnmarshalText([]byte(row.GetId())))
		logs.ResolveTemplates(&q)
		page, err := logs.Records().Search(context.Background(), q)
		require.NoError(t, err)
		require.Len(t, page.Logs, int(row.GetCount()))
		logs.SetTemplates(page.Logs...)

		for _, r := range page.Logs {
			require.Equal(t, row.GetId(), r.GetTemplateId())
		}
	}
}

func aggregateByTemplate(t *testing.T, logs *Tenant) map[string]uint64 {
	q, by := logstore.Query{}, logstore.Grouping{Keys: []logstore.GroupKey{{Field: logstore.ByTemplate}}}
	logs.ResolveTemplates(&q)
	table, err := logs.Records().Aggregate(t.Context(), q, by)
	require.NoError(t, err)

	rows, _ := table.Top(logstore.MaxGroups)
	counts := map[string]uint64{}
	for _, r := range rows {
		counts[by.Values(r.Key)[0]] = r.Kept
	}
	return counts
}
