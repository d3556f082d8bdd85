package rca

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// hour builds a snapshot of one hour. Its times are in minutes.
type hour struct{ evidence.Snapshot }

func minute(m float64) evidence.Time { return 1_700_000_000_000 + evidence.Time(m*60_000) }

func newHour() *hour {
	return &hour{evidence.Snapshot{Range: evidence.Range{Start: minute(0), End: minute(60)}, Complete: minute(60)}}
}

// absent is the value of a series that has no point.
const absent = -99

// between returns a function that is during in [from, to) and otherwise normal.
func between(from, to, normal, during float64) func(float64) float64 {
	return func(m float64) float64 {
		if m >= from && m < to {
			return during
		}
		return normal
	}
}

func always(v float64) func(float64) float64 { return between(0, 0, v, v) }

// metric adds the series "entity name label=value ..." with a point every 30 s.
func (h *hour) metric(text string, value func(minute float64) float64) {
	fields := strings.Fields(text)
	s := evidence.Series{Entity: fields[0], Source: evidence.Metrics, Name: fields[1], Attributes: map[string]string{}}
	for _, label := range fields[2:] {
		name, value, _ := strings.Cut(label, "=")
		s.Attributes[name] = value
	}

	for m := 0.5; m <= 60; m += 0.5 {
		if value(m) != absent {
			s.Times = append(s.Times, minute(m))
			s.Values = append(s.Values, value(m))
		}
	}

	h.Series = append(h.Series, s)
}

// events adds an event every two minutes.
func (h *hour) events(reason, message string, from, to float64) {
	for m := from; m < to; m += 2 {
		h.Changes = append(h.Changes, evidence.Change{Time: minute(m), Kind: evidence.Event, Entity: "app", Instance: "app-0", Reason: reason, Description: message})
	}
}

func (h *hour) titles(m Model) (titles []string) {
	for _, i := range Analyze(&h.Snapshot, m) {
		titles = append(titles, i.Diagnosis.Causes[0].Title)
	}
	return titles
}

func restartsEvery(minutes float64) func(float64) float64 {
	return func(m float64) float64 { return float64(int(max(0, m-20) / minutes)) }
}

func TestBadStatesOpenOneIncident(t *testing.T) {
	for want, build := range map[string]func(*hour){
		"app is in a crash loop": func(h *hour) {
			h.metric("app kube_pod_container_status_restarts_total", restartsEvery(4))
			h.metric("app kube_pod_container_status_waiting_reason reason=CrashLoopBackOff", between(22, 61, absent, 1))
			h.metric("app kube_deployment_spec_replicas", always(1))
			h.metric("app kube_deployment_status_replicas_available", between(20, 61, 1, 0))
		},
		"app is repeatedly killed for lack of memory": func(h *hour) {
			h.metric("app kube_pod_container_status_restarts_total", restartsEvery(12))
			h.metric("app kube_pod_container_status_last_terminated_reason reason=OOMKilled", between(32, 61, absent, 1))
		},
		"The image of app cannot be pulled": func(h *hour) {
			h.events("BackOff", `Back-off pulling image "app:2"`, 30, 60)
			h.metric("app k8s.pod.phase", between(30, 61, absent, 1))
		},
		"Pods of app cannot be scheduled": func(h *hour) { h.events("FailedScheduling", "0/3 nodes are available", 30, 60) },
		"The health probes of app fail":   func(h *hour) { h.events("Unhealthy", "Readiness probe failed: HTTP 503", 30, 60) },
		"Replicas of app are missing": func(h *hour) {
			h.metric("app k8s.statefulset.desired_pods", always(3))
			h.metric("app k8s.statefulset.ready_pods", between(30, 61, 3, 2))
		},
		"Node n1 is not ready": func(h *hour) {
			h.Entities = []evidence.Entity{{ID: "app", Instances: []evidence.Instance{{ID: "app-0", Host: "n1"}}}, {ID: "n1", Kind: evidence.Host}}
			h.metric("n1 k8s.node.condition_ready", between(30, 61, 1, -1))
			h.metric("app k8s.deployment.desired", always(1))
			h.metric("app k8s.deployment.available", between(31, 61, 1, 0))
		},
		"A disk of n1 is full": func(h *hour) { // from the first point
			h.metric("n1 node_filesystem_size_bytes mountpoint=/", always(100))
			h.metric("n1 node_filesystem_avail_bytes mountpoint=/", always(0))
		},
		"A disk of app is about to be full": func(h *hour) {
			h.metric("app kubelet_volume_stats_capacity_bytes", always(100))
			h.metric("app kubelet_volume_stats_available_bytes", func(m float64) float64 { return 30 - m/4 })
		},
		"The uptime check of site fails":                     func(h *hour) { h.metric("site probe_success", between(30, 61, 1, 0)) },
		"TLS connections to site fail":                       func(h *hour) { h.metric("site tlscheck.time_left", func(m float64) float64 { return 60 * (30 - m) }) },
		"broker blocks publishers because of a memory alarm": func(h *hour) { h.metric("broker rabbitmq_alarms_memory_used_watermark", between(30, 61, 0, 1)) },
	} {
		t.Run(want, func(t *testing.T) {
			h := newHour()
			build(h)
			require.Equal(t, []string{want}, h.titles(Model{}))
			found := Analyze(&h.Snapshot, Model{})[0]
			require.True(t, found.Ongoing)
			require.NotEmpty(t, found.Diagnosis.Causes[0].NextSteps)
		})
	}
}

func TestExceptionsDoNotHideBadStates(t *testing.T) {
	h := newHour()
	h.metric("app kube_deployment_spec_replicas", always(12))
	h.metric("app kube_deployment_status_replicas_updated", restartsEvery(4))
	h.metric("app kube_deployment_status_replicas_available", func(m float64) float64 { return 12 - restartsEvery(4)(m) })
	require.Equal(t, []string{"Replicas of app are missing"}, h.titles(Model{}), "a rollout of broken pods")

	h = newHour()
	h.metric("n1 node_filesystem_size_bytes", always(100))
	h.metric("n1 node_filesystem_avail_bytes", between(30, 61, 50, 0))
	h.metric("n1 node_filesystem_readonly", between(31, 61, 0, 1))
	require.Equal(t, []string{"A disk of n1 is full"}, h.titles(Model{}), "a remount after errors")

	h = newHour()
	h.Changes = []evidence.Change{{
		Time: minute(28), Kind: evidence.Scale, Entity: "app", Reason: "ScalingReplicaSet", Description: "Scaled up replica set app-7d to 3",
	}}
	h.metric("app up", between(30, 61, 1, 0))
	require.Equal(t, []string{"Scrapes of app fail"}, h.titles(Model{}), "a scale-up")
}

func TestOrdinaryStatesOpenNoIncident(t *testing.T) {
	for name, build := range map[string]func(*hour){
		"one restart": func(h *hour) {
			h.metric("app kube_pod_container_status_restarts_total", between(30, 61, 7, 8))
			h.metric("app kube_pod_container_status_last_terminated_reason reason=Error", always(1))
		},
		"slow start":            func(h *hour) { h.events("Unhealthy", "Readiness probe failed", 30, 35) },
		"a node is provisioned": func(h *hour) { h.events("FailedScheduling", "0/3 nodes are available", 30, 37) },
		"rollout": func(h *hour) {
			h.metric("app k8s.deployment.desired", always(4))
			h.metric("app k8s.deployment.available", between(30, 39, 4, 3))
		},
		"scaled to zero": func(h *hour) {
			h.metric("app k8s.deployment.desired", between(30, 61, 2, 0))
			h.metric("app k8s.deployment.available", between(30, 61, 2, 0))
		},
		"drained node is shut down": func(h *hour) {
			h.metric("n1 kube_node_spec_unschedulable", between(25, 61, 0, 1))
			h.metric("n1 kube_node_status_condition condition=Ready status=true", between(30, 61, 1, 0))
		},
		"long rollout": func(h *hour) {
			h.metric("app kube_deployment_spec_replicas", always(40))
			h.metric("app kube_deployment_status_replicas_available", between(20, 61, 40, 39))
			h.metric("app kube_deployment_status_replicas_updated", restartsEvery(1))
		},
		"immutable root": func(h *hour) {
			h.metric("n1 node_filesystem_size_bytes", always(100))
			h.metric("n1 node_filesystem_avail_bytes", always(0))
			h.metric("n1 node_filesystem_readonly", always(1))
		},
		"occasional probe timeouts": func(h *hour) {
			for m := 30.0; m < 60; m += 4 {
				h.events("Unhealthy", "Readiness probe failed", m, m+1)
			}
		},
		"reboot after a cordon event": func(h *hour) {
			h.Changes = []evidence.Change{{Time: minute(28), Kind: evidence.Scale, Entity: "n1", Reason: "NodeNotSchedulable"}}
			h.metric("n1 k8s.node.condition_ready", between(30, 36, 1, 0))
		},
		"one large file": func(h *hour) {
			h.metric("n1 node_filesystem_size_bytes", always(100))
			h.metric("n1 node_filesystem_avail_bytes", between(30, 61, 50, 10))
		},
		"read-only image": func(h *hour) {
			h.metric("n1 system.filesystem.usage state=used type=squashfs", always(100))
			h.metric("n1 system.filesystem.usage state=free type=squashfs", always(0))
		},
		"occasional failed checks": func(h *hour) {
			h.metric("site probe_success", func(m float64) float64 { return min(1, float64(int(m)%3)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHour()
			build(h)
			require.Empty(t, h.titles(Model{}))
		})
	}
}

func TestStateEndsWithItsCondition(t *testing.T) {
	h := newHour()
	h.metric("site probe_success", between(20, 30, 1, 0))
	found := Analyze(&h.Snapshot, Model{})
	require.Len(t, found, 1)
	require.False(t, found[0].Ongoing)
	require.Equal(t, minute(29.5), found[0].Window.Fault.End)
	require.Equal(t, result.Confirmed, found[0].Diagnosis.Verdict)
}

func TestChronicStateDoesNotHideAnotherFault(t *testing.T) {
	s := gaugeSystem(map[string]float64{"stock latency": 200, "api latency": 600, "web latency": 900}, 300)
	h := newHour()
	h.metric("site probe_success", always(0))
	s.Series = append(s.Series, h.Series...)
	chronic := incident.Known{Window: evidence.Window{Fault: evidence.Range{Start: minute(0).Add(-time.Hour), End: s.Range.End}}, Ongoing: true}
	var causes []string
	for _, i := range Analyze(s, Model{}, chronic) {
		causes = append(causes, i.Diagnosis.Causes[0].Entity)
	}
	require.ElementsMatch(t, []string{"site", "stock"}, causes)
}

func TestUserDefinedStates(t *testing.T) {
	base, err := knowledge.Load(knowledge.File{Name: "my.yaml", Text: `
symptoms:
  - {name: stale_backup, severity: critical, title: 'The backup of {entity} is stale'}
  - {name: license, severity: info, text: license expired, for: 5m, title: 'The license of {entity} has expired'}
metrics:
  - {names: [backup_age_hours], class: status, states: [{symptom: stale_backup, above: 26}]}
`})
	require.NoError(t, err)

	h := newHour()
	h.metric("db backup_age_hours", between(30, 61, 25, 27))
	h.Series[0].Meaning = h.Series[0].Resolve(base.Metrics)
	h.Templates = []evidence.Template{{ID: "t", Entity: "app", Text: "license expired"}}
	h.Series = append(h.Series, evidence.Series{
		Entity: "app", Source: evidence.Logs, Signal: evidence.LogRecords, Name: "t",
		Times: []evidence.Time{minute(50), minute(54), minute(58)}, Values: []float64{1, 1, 1}, Counts: []float64{5, 5, 5},
	})
	require.Equal(t, []string{"The backup of db is stale", "The license of app has expired"}, h.titles(Model{Knowledge: base}))
	require.Equal(t, incident.Critical, Analyze(&h.Snapshot, Model{Knowledge: base})[0].Severity)
}

func TestRankingConfirmsNothingAndDoubtsGuessedMeanings(t *testing.T) {
	for name, isGuessed := range map[string]bool{"mem": true, "container_memory_working_set_bytes": false} {
		s := gaugeSystem(map[string]float64{"stock mem": 2000, "stock latency": 200, "api latency": 200, "web latency": 200}, 300)
		for i := range s.Series {
			if g := &s.Series[i]; g.Name == "mem" {
				g.Name = name
				g.Values = slices.Clone(g.Values)
				for j := range g.Values {
					g.Values[j] *= 1 << 20
				}
			}
		}

		d := Analyze(s, Model{})[0].Diagnosis
		require.NotEqual(t, result.Confirmed, d.Verdict, name)
		require.Equal(t, isGuessed, strings.Contains(fmt.Sprint(d.Causes[0].NextSteps), "is a guess"), name)
	}
}
