package detect_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/triflow/triflow/pkg/detect/state"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
)

const cartPod = "cart-7c9d5b6f4-k2x8p"

func restarts(count func(float64) float64) metric {
	return clusterMetric("kube_pod_container_status_restarts_total", count, "pod="+cartPod, "container=app")
}

func disk(name string, value func(float64) float64) metric {
	return metric{from: scrapeTarget("db-1"), name: name, labels: labels{"mountpoint": "/data"}, value: value}
}

// job returns the label of the run of the CronJob backup that was scheduled for a minute.
func job(minute float64) string { return fmt.Sprint("job_name=backup-", timeOf(minute).Unix()/60) }

func TestStatesOfMetrics(t *testing.T) {
	container := func(id string, count func(float64) float64) metric {
		from := entity.Resource{Service: entity.Service{Name: entity.UnknownService, Namespace: "shop"}, Namespace: "shop", Pod: cartPod, ContainerID: id}
		return metric{from: from, name: "k8s.container.restarts", labels: labels{"k8s.container.name": "app"}, value: count}
	}

	runAll(t, map[string]scenario{
		"three restarts are a crash loop for 15 minutes": {
			minutes: 30, metrics: []metric{restarts(steps(7, 2, 8, 3, 9, 4, 10))},
			want: []string{"cart crash_loop warning 4-17"},
		},
		"two restarts are none": {minutes: 30, metrics: []metric{restarts(steps(7, 2, 8, 3, 9))}},
		"restarts continue in the series of the next container": {
			minutes: 10,
			metrics: []metric{
				container("a", steps(0, 2, absent)), container("b", steps(absent, 2, 1, 3, absent)),
				container("c", steps(absent, 3, 2, 4, absent)), container("d", steps(absent, 4, 3)),
			},
			want: []string{"cart crash_loop warning 4-"},
		},
		"an OOM kill needs a recent restart": {
			minutes: 45,
			metrics: []metric{
				restarts(steps(1, 10, 2)),
				clusterMetric("kube_pod_container_status_last_terminated_reason", steps(1), "pod="+cartPod, "container=app", "reason=OOMKilled"),
			},
			want: []string{"cart oom_kill notice 10-40"},
		},
		"a state ends with its series": {
			minutes: 15,
			metrics: []metric{
				other, clusterMetric("kube_pod_container_status_waiting_reason", steps(1, 8, absent), "pod="+cartPod, "reason=ImagePullBackOff"),
			},
			want: []string{"cart image_pull warning 3-9"},
		},
		"a rollout that progresses lacks no replicas": {
			minutes: 30,
			metrics: []metric{
				clusterMetric("kube_deployment_status_replicas_available", steps(9), "deployment=cart"),
				clusterMetric("kube_deployment_spec_replicas", steps(10), "deployment=cart"),
				clusterMetric("kube_deployment_status_replicas_updated", steps(1, 10, 2, 20, 3), "deployment=cart"),
			},
		},
		"a disk fills up": {
			minutes: 60,
			metrics: []metric{
				disk("node_filesystem_size_bytes", steps(100)),
				disk("node_filesystem_avail_bytes", func(minute float64) float64 { return max(0, 24-minute/2) }),
			},
			want: []string{"host db-1 filling_disk notice 25-58", "host db-1 full_disk warning 46-"},
		},
		"a read-only file system may be full": {
			minutes: 10,
			metrics: []metric{
				disk("node_filesystem_size_bytes", steps(100)), disk("node_filesystem_avail_bytes", steps(0)), disk("node_filesystem_readonly", steps(1)),
			},
		},
		"a later Job ends the failure of a CronJob": {
			minutes: 40,
			metrics: []metric{
				clusterMetric("kube_job_failed", steps(absent, 2, 1), job(1), "condition=true"),
				clusterMetric("kube_job_status_succeeded", steps(absent, 25, 1, 28, absent), job(24)),
			},
			want: []string{"backup failed_job warning 17-25"},
		},
		"a suspended CronJob does not run again": {
			minutes: 40,
			metrics: []metric{
				clusterMetric("kube_job_failed", steps(absent, 2, 1), job(1), "condition=true"),
				clusterMetric("kube_cronjob_spec_suspend", steps(0, 5, 1), "cronjob=backup"),
			},
		},
		"a cordoned node may be shut down": {
			minutes: 15,
			metrics: []metric{
				clusterMetric("kube_node_status_condition", steps(1, 5, 0), "node=a", "condition=Ready", "status=true"),
				clusterMetric("kube_node_status_condition", steps(1, 5, 0), "node=b", "condition=Ready", "status=true"),
				clusterMetric("kube_node_spec_unschedulable", steps(0, 3, 1), "node=b"),
			},
			want: []string{"host a node_not_ready warning 8-"},
		},
		"an exporter loses its subject": {
			minutes: 15,
			metrics: []metric{
				{from: scrapeTarget("kafka"), name: "up", value: steps(1)},
				{from: scrapeTarget("kafka"), name: "kafka_brokers", value: steps(3, 5, absent, 10, 3)},
			},
			want: []string{"kafka unreachable warning 6-10"},
		},
	})
}

// eventAt returns the Kubernetes records with an event at each whole minute from first to last.
func eventAt(first, last float64, kind, name, reason, message string) func(float64) state.Kubernetes {
	return func(minute float64) (k state.Kubernetes) {
		if minute == math.Trunc(minute) && first <= minute {
			// A Collector may collect the last event again and again.
			at := timeOf(min(minute, last)).UnixMilli()
			k.Events = []state.Event{{Time: at, Object: kube.Object{Kind: kind, Namespace: "shop", Name: name}, Reason: reason, Message: message}}
		}

		return k
	}
}

func backOff(first, last float64) func(float64) state.Kubernetes {
	return eventAt(first, last, "Pod", cartPod, "BackOff", "Back-off restarting failed container app")
}

// watchedCrashLoop adds the reports of a crash loop that begins at minute 1, is established at minute 2 and ends at minute 6.
func watchedCrashLoop(minute float64) state.Kubernetes {
	k := backOff(1, 6)(minute)

	if cart := (kube.Object{Kind: "Deployment", Namespace: "shop", Name: "cart"}); 1 <= minute && minute <= 6 {
		k.Problems = []state.Report[kube.Problem]{{Data: kube.Problem{
			Time: timeOf(minute), Since: timeOf(1), Reason: kube.CrashLoop, Object: cart, Targets: []kube.Target{{Object: cart}},
			Established: minute >= 2, Resolved: minute == 6,
		}}}
	}

	return k
}

func TestStatesOfKubernetesRecords(t *testing.T) {
	runAll(t, map[string]scenario{
		"an event recurs":                  {minutes: 20, kubernetes: backOff(1, 6), want: []string{"cart crash_loop warning 4-13"}},
		"an event is only collected again": {minutes: 20, kubernetes: backOff(1, 2)},
		"the watcher replaces events and counters": {
			minutes: 20, kubernetes: watchedCrashLoop, metrics: []metric{restarts(steps(0, 2, 1, 3, 2, 4, 3))},
			want: []string{"cart crash_loop warning 2-6"},
		},
	})
}

func TestIntendedStopIsNoSilence(t *testing.T) {
	stops := steps(20, 10, 0)
	scaling := func(message string) func(float64) state.Kubernetes {
		return eventAt(10, 10, "Deployment", "web", "ScalingReplicaSet", message)
	}

	runAll(t, map[string]scenario{
		"nothing explains the silence": {minutes: 20, requests: stops, metrics: []metric{other}, want: []string{"web silence critical 10-"}},
		"an event shows the stop": {
			minutes: 30, requests: stops, metrics: []metric{other}, kubernetes: scaling("Scaled down replica set web-7c9d5b6f4 from 2 to 0"),
		},
		"some replicas remain": {
			minutes: 20, requests: stops, metrics: []metric{other}, kubernetes: scaling("Scaled down replica set web-7c9d5b6f4 from 2 to 1"),
			want: []string{"web silence critical 10-"},
		},
		"the next scrape shows the stop": {
			minutes: 30, requests: stops,
			metrics: []metric{other, withInterval(clusterMetric("kube_deployment_spec_replicas", steps(2, 10, 0), "deployment=web"), 1, 0)},
		},
	})
}
