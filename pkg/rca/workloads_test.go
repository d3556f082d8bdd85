package rca

import (
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// instanceMetric is like metric for one instance of the entity.
func (h *hour) instanceMetric(instance, text string, value func(minute float64) float64) {
	h.metric(text, value)
	h.Series[len(h.Series)-1].Instance = instance
}

// outcomes returns the severity and title of each incident, followed by " (ended)" if it has ended.
func (h *hour) outcomes() string {
	var all []string
	for _, i := range Analyze(&h.Snapshot, Model{}) {
		outcome := string(i.Severity) + ": " + i.Diagnosis.Causes[0].Title
		if !i.Ongoing {
			outcome += " (ended)"
		}

		all = append(all, outcome)
	}
	return strings.Join(all, "; ")
}

// stateCase is an hour of metrics and its expected outcomes.
type stateCase struct {
	want  string
	build func(*hour)
}

func runStateCases(t *testing.T, cases map[string]stateCase) {
	t.Helper()

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			h := newHour()
			c.build(h)
			require.Equal(t, c.want, h.outcomes())
		})
	}
}

// since returns a series that first appears at a minute.
func since(from, v float64) func(float64) float64 { return between(from, 61, absent, v) }

// ramp returns a function that moves from a to b during [from, to].
func ramp(from, to, a, b float64) func(float64) float64 {
	return func(m float64) float64 { return a + (b-a)*min(1, max(0, (m-from)/(to-from))) }
}

func unixTime(m float64) float64 { return float64(minute(m)) / 1000 }

func TestCronJobs(t *testing.T) {
	const (
		first, second, third = "backup-29452000", "backup-29452060", "backup-29452120"

		failed      = "backup kube_job_failed condition=true"
		succeeded   = "backup kube_job_status_succeeded"
		next        = "backup kube_cronjob_next_schedule_time"
		lastSuccess = "backup kube_cronjob_status_last_successful_time"
		fails       = "warning: CronJob backup fails"
		missed      = "warning: CronJob backup missed its schedule"
	)
	scheduledAt := func(m float64) string { return "backup-" + strconv.Itoa(int(unixTime(m)/60)) }
	receiver := func(h *hour, job string, failures, active, successes func(float64) float64) {
		h.instanceMetric(job, "backup k8s.job.failed_pods", failures)
		h.instanceMetric(job, "backup k8s.job.active_pods", active)
		h.instanceMetric(job, "backup k8s.job.successful_pods", successes)
	}
	lastRun := func(h *hour, active, success func(float64) float64) {
		h.metric("backup kube_cronjob_status_last_schedule_time", between(10, 61, unixTime(-50), unixTime(10)))
		h.metric("backup kube_cronjob_status_active", active)
		h.metric("backup kube_cronjob_status_last_successful_time", success)
	}

	runStateCases(t, map[string]stateCase{
		"fails after a success": {fails, func(h *hour) {
			h.instanceMetric(first, succeeded, always(1))
			h.instanceMetric(second, failed, since(30, 1))
		}},
		"a later run succeeds": {fails + " (ended)", func(h *hour) {
			h.instanceMetric(first, failed, since(10, 1))
			h.instanceMetric(second, succeeded, since(40, 1))
		}},
		"successful Jobs are deleted": {fails + " (ended)", func(h *hour) {
			h.instanceMetric(scheduledAt(8), failed, since(10, 1))
			h.metric(lastSuccess, between(40, 61, unixTime(-20), unixTime(40)))
		}},
		"a deleted Job succeeded after an old failure": {"", func(h *hour) {
			h.instanceMetric(scheduledAt(-50), failed, always(1))
			h.metric(lastSuccess, always(unixTime(-20)))
		}},
		"an old failure stays listed": {"", func(h *hour) {
			h.instanceMetric(first, failed, always(1))
			h.instanceMetric(second, succeeded, always(1))
		}},
		"the next run succeeds soon": {"", func(h *hour) {
			h.instanceMetric(first, failed, since(10, 1))
			h.instanceMetric(second, succeeded, since(15, 1))
		}},
		"each failure replaces the last": {fails, func(h *hour) {
			h.instanceMetric(first, failed, between(40, 47, absent, 1))
			h.instanceMetric(second, failed, between(47, 54, absent, 1))
			h.instanceMetric(third, failed, since(54, 1))
		}},
		"a Job without a CronJob": {"", func(h *hour) { h.instanceMetric("backup", failed, always(1)) }},
		"a pod is retried":        {"", func(h *hour) { h.instanceMetric(first, "backup kube_job_status_failed", always(1)) }},
		"failed Jobs are deleted": {fails, func(h *hour) { lastRun(h, between(10, 12, 0, 1), always(unixTime(-45))) }},
		"a long run succeeds": {"", func(h *hour) {
			lastRun(h, between(10, 50, 0, 1), between(50, 61, unixTime(-10), unixTime(50)))
		}},
		"receiver: fails": {fails, func(h *hour) { receiver(h, first, between(20, 61, 0, 7), between(0, 20, 0, 1), always(0)) }},
		"receiver: a later run succeeds": {fails + " (ended)", func(h *hour) {
			receiver(h, first, always(1), always(0), always(0))
			receiver(h, second, since(40, 0), since(40, 0), since(40, 1))
		}},
		"receiver: a retry succeeds": {"", func(h *hour) {
			receiver(h, first, between(5, 61, 0, 1), between(6, 40, 0, 1), between(40, 61, 0, 1))
		}},
		"missed":      {missed, func(h *hour) { h.metric(next, always(unixTime(30))) }},
		"not yet due": {"", func(h *hour) { h.metric(next, always(unixTime(90))) }},
		"on schedule": {"", func(h *hour) { h.metric(next, func(m float64) float64 { return unixTime(5*math.Floor(m/5) + 5) }) }},
		"suspended": {"", func(h *hour) {
			h.metric(next, always(unixTime(30)))
			h.metric("backup kube_cronjob_spec_suspend", between(20, 61, 0, 1))
		}},
		"postponed by a running Job": {"", func(h *hour) {
			h.metric(next, always(unixTime(30)))
			h.metric("backup kube_cronjob_status_active", always(1))
		}},
		"blocked by a Job that hangs": {missed, func(h *hour) {
			h.metric(next, always(unixTime(-30)))
			h.metric("backup kube_cronjob_status_active", always(1))
		}},
	})
}

func TestOOMKills(t *testing.T) {
	const (
		restarts = "app kube_pod_container_status_restarts_total container=app"
		reason   = "app kube_pod_container_status_last_terminated_reason reason=OOMKilled container="
		receiver = "app k8s.container.restarts k8s.container.name=app"
		killed   = "info: app was killed for lack of memory"
	)

	runStateCases(t, map[string]stateCase{
		"one kill is a notice": {killed, func(h *hour) {
			h.metric(restarts, between(40, 61, 7, 8))
			h.metric(reason+"app", always(1))
		}},
		"a kill after another restart": {killed, func(h *hour) {
			h.metric(restarts, func(m float64) float64 { return between(2, 61, 0, 1)(m) + between(50, 61, 0, 1)(m) })
			h.metric(reason+"app", since(50, 1))
		}},
		"a kill long ago": {"", func(h *hour) {
			h.metric(restarts, always(7))
			h.metric(reason+"app", always(1))
		}},
		"a restart for another reason": {"", func(h *hour) {
			h.metric(restarts, between(40, 61, 7, 8))
			h.metric(reason+"app", between(0, 40, absent, 1))
		}},
		"an old kill of another container": {"", func(h *hour) {
			h.metric(restarts, between(40, 61, 7, 8))
			h.metric(reason+"proxy", always(1))
		}},
		"each container has its own series": {killed, func(h *hour) {
			h.metric(receiver, between(0, 40, absent, 0))
			h.metric(receiver+" k8s.container.status.last_terminated_reason=OOMKilled", since(40, 1))
		}},
	})
}

func TestMemoryLimit(t *testing.T) {
	const near = "info: app is about to reach its memory limit"
	limited := func(usage func(float64) float64) func(*hour) {
		return func(h *hour) {
			h.metric("app container_memory_working_set_bytes container=app id=a", usage)
			h.metric("app kube_pod_container_resource_limits container=app resource=memory unit=byte", always(1000))
			h.metric("app kube_pod_container_resource_limits container=app resource=cpu unit=core", always(500))
			h.metric("app kube_pod_container_resource_limits container=proxy resource=memory unit=byte", always(500))
		}
	}
	leak := ramp(0, 60, 800, 970)

	runStateCases(t, map[string]stateCase{
		"leak":               {near, limited(leak)},
		"steady":             {"", limited(func(m float64) float64 { return 920 + 20*math.Sin(m) })},
		"step":               {"", limited(between(30, 61, 800, 950))},
		"warm-up":            {"", limited(ramp(0, 30, 700, 900))},
		"far from the limit": {"", limited(ramp(0, 60, 500, 700))},
		"no limit": {"", func(h *hour) {
			h.metric("app container_memory_working_set_bytes", leak)
			h.metric("app container_spec_memory_limit_bytes", always(0))
		}},
		"utilization": {near, func(h *hour) { h.metric("app k8s.container.memory_limit_utilization", ramp(0, 60, 0.8, 0.97)) }},
		"available memory": {near, func(h *hour) {
			h.metric("app container.memory.working_set", leak)
			h.metric("app container.memory.available", ramp(0, 60, 200, 30))
		}},
	})
}

func TestReplication(t *testing.T) {
	const (
		behind  = "warning: Replication of db has fallen behind"
		stopped = "warning: Replication of db is not running"
	)
	only := func(text string, value func(float64) float64) func(*hour) {
		return func(h *hour) { h.metric("db "+text, value) }
	}
	growing := ramp(30, 60, 0, 600)
	idle := ramp(30, 60, 0, 1800)

	runStateCases(t, map[string]stateCase{
		"PostgreSQL":               {behind, only("pg_replication_lag_seconds", growing)},
		"PostgreSQL receiver":      {behind, only("postgresql.wal.delay operation=replay", growing)},
		"MySQL":                    {behind, only("mysql_slave_status_seconds_behind_master", growing)},
		"MySQL receiver":           {behind, only("mysql.replica.time_behind_source", growing)},
		"Redis":                    {behind, only("redis_connected_slave_lag_seconds slave_state=online", growing)},
		"MongoDB":                  {behind, only("mongodb_mongod_replset_member_replication_lag state=SECONDARY", growing)},
		"MySQL thread has stopped": {stopped, only("mysql_slave_status_slave_sql_running", between(30, 61, 1, 0))},
		"Redis link is down":       {stopped, only("redis_master_link_up", between(30, 61, 1, 0))},
		"replay has stalled": {behind, func(h *hour) {
			h.metric("db pg_replication_lag_seconds", idle)
			h.metric("db pg_replication_last_replay_seconds", idle)
		}},
		"idle primary": {"", func(h *hour) {
			h.metric("db pg_replication_lag_seconds", always(0))
			h.metric("db pg_replication_last_replay_seconds", idle)
		}},
		"idle primary, older exporter": {"", only("pg_replication_lag", idle)},
		"rare writes, older exporter":  {"", only("pg_replication_lag", func(m float64) float64 { return 60 * math.Mod(m, 12) })},
		"bulk write":                   {"", only("mysql_slave_status_seconds_behind_master", between(30, 33, 0, 90))},
		"failover":                     {"", only("redis_master_link_up", between(30, 32, 1, 0))},
		"delayed MySQL replica": {"", func(h *hour) {
			h.metric("db mysql_slave_status_seconds_behind_master", always(3601))
			h.metric("db mysql_slave_status_sql_delay", always(3600))
		}},
		"delayed PostgreSQL replica": {"", func(h *hour) {
			h.metric("db pg_replication_lag_seconds", always(3601))
			h.metric("db pg_settings_recovery_min_apply_delay_seconds server=db:5432", always(3600))
		}},
	})
}
