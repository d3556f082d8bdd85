package rca

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestExporterThatLostItsSubject(t *testing.T) {
	const streams, backlog = "store jetstream_server_total_streams", "store kafka_consumergroup_lag consumergroup=mail"
	stale := between(30, 61, 1, absent)
	rising := func(m float64) float64 { return 1000 + m }

	for name, tt := range map[string]struct {
		metrics map[string]func(float64) float64
		lost    bool
	}{
		"NATS":       {metrics: map[string]func(float64) float64{streams: stale}, lost: true},
		"PostgreSQL": {metrics: map[string]func(float64) float64{"store pg_stat_database_xact_commit datname=a": stale}, lost: true},
		"Kafka":      {metrics: map[string]func(float64) float64{"store kafka_brokers": stale, backlog: stale}, lost: true},
		"other metrics keep their values": {lost: true, metrics: map[string]func(float64) float64{
			"store redis_memory_used_bytes": stale,
			"store redis_connected_clients": func(m float64) float64 { return rising(min(m, 30)) },
		}},
		"one metric is no longer collected": {metrics: map[string]func(float64) float64{
			"store redis_memory_used_bytes": stale,
			"store redis_connected_clients": rising,
		}},
		"the exporter reports a connection": {metrics: map[string]func(float64) float64{
			"store redis_memory_used_bytes": stale,
			"store redis_up":                always(1),
		}},
		"a deleted database": {metrics: map[string]func(float64) float64{
			"store pg_stat_database_xact_commit datname=a": stale,
			"store pg_stat_database_xact_commit datname=b": always(1),
		}},
		"a new leader": {metrics: map[string]func(float64) float64{
			streams + " meta_leader=a": stale,
			streams + " meta_leader=b": between(30, 61, absent, 1),
		}},
		"a deleted consumer":     {metrics: map[string]func(float64) float64{"store kafka_brokers": always(1), backlog: stale}},
		"a deleted pod":          {metrics: map[string]func(float64) float64{"store kube_pod_info pod=a": stale}},
		"the whole scrape stops": {metrics: map[string]func(float64) float64{streams: stale, "store up": stale}},
		"scrapes fail briefly":   {metrics: map[string]func(float64) float64{streams: between(30, 34, 1, absent), "store up": between(30, 34, 1, 0)}},
		"a restart":              {metrics: map[string]func(float64) float64{streams: between(30, 31, 1, absent)}},
		"a new metric":           {metrics: map[string]func(float64) float64{streams: between(30, 61, absent, 1)}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHour()
			h.Entities = []evidence.Entity{{ID: "store", Kind: evidence.Database}}
			if tt.metrics["store up"] == nil {
				h.metric("store up", always(1))
			}

			for text, values := range tt.metrics {
				h.metric(text, values)
			}

			incidents := Analyze(&h.Snapshot, Model{})
			if !tt.lost {
				require.Empty(t, incidents)
				return
			}

			require.Len(t, incidents, 1)
			require.True(t, incidents[0].Ongoing)
			require.Equal(t, "store is unavailable", incidents[0].Diagnosis.Causes[0].Title)
			require.Equal(t, result.Likely, incidents[0].Diagnosis.Verdict)
		})
	}
}
