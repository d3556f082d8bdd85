package semantics

import (
	"bufio"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// resolve parses "name label=value ...".
func resolve(text string) *Meaning {
	fields := strings.Fields(text)
	s := Series{Name: fields[0], Service: "memory-store", Attributes: map[string]string{}}
	for _, label := range fields[1:] {
		name, value, _ := strings.Cut(label, "=")
		s.Attributes[name] = value
	}
	return Default().Resolve(s)
}

func TestClassOfListedMetrics(t *testing.T) {
	for want, names := range map[Class]string{
		Latency: "http.server.request.duration http_server_request_duration_seconds_sum istio_request_duration_milliseconds " +
			"grpc_server_handling_seconds http_server_requests_seconds_sum http_server_duration_milliseconds",
		Traffic: "http_requests_total http_requests http_request_duration_seconds_count nginx_ingress_controller_requests",
		CPU:     "container_cpu_usage_seconds_total k8s.pod.cpu_limit_utilization nodejs.eventloop.utilization node_load1 container_pressure_cpu_waiting_seconds_total",
		Memory:  "jvm.memory.used jvm_memory_used_bytes container_memory_working_set_bytes jvm.gc.duration",
		Disk:    "container_fs_writes_bytes_total node_disk_io_time_seconds_total",
		Network: "container_network_receive_packets_dropped_total k8s.pod.network.errors node_netstat_Tcp_RetransSegs:rate5m",
		Pool:    "db.client.connection.pending_requests hikaricp_connections_active pgbouncer_pools_client_waiting_connections",
		Lag: "kafka.consumer_group.lag kafka_consumergroup_lag rabbitmq_queue_messages_ready " +
			"jetstream_consumer_num_pending jetstream_consumer_num_ack_pending bullmq.queue.jobs",
		Errors:  "messaging.kafka.connect_errors.count messaging_kafka_connect_errors_count_total bullmq.jobs.failed",
		Unknown: "pg_locks_count pg_stat_database_tup_returned bullmq.jobs.delayed",
		Status:  "up pg_up probe_success kube_pod_container_status_restarts_total system.filesystem.usage",
		Ignored: "traefik_service_requests_bytes_total scrape_duration_seconds erlang_vm_statistics_run_queues_length pg_settings_max_connections jvm.memory.limit " +
			"http_request_duration_seconds_bucket go_gc_duration_seconds_count node_memory_MemTotal_bytes http.server.request.body.size " +
			"caddy_reverse_proxy_upstreams_healthy feature_flag.evaluation_error_total gen_ai.client.token.usage gnatsd_varz_out_msgs " +
			"messaging.kafka.fetch_records.count container_memory_kernel_usage container_memory_total_inactive_file_bytes go_cpu_classes_idle_cpu_seconds_total",
	} {
		for name := range strings.FieldsSeq(names) {
			assert.Equal(t, want, resolve(name).Class, name)
			assert.False(t, resolve(name).Guessed(), name)
		}
	}
}

// The series are from test/lab/recordings.
func TestPropertiesOfJavaAndPythonMetrics(t *testing.T) {
	for text, want := range map[string]Properties{
		"kafka.consumer.records_lag partition=3":                    {Class: Lag, Harmful: Up, MinChange: 100},
		"kafka.producer.produce_throttle_time_avg":                  {Class: Unknown, Harmful: Up, Unit: "ms", Indirect: true},
		"kafka.request.time.99p type=Produce":                       {Class: Latency, Harmful: Up, Quantile: 0.99},
		"kafka.connect.task.status kafka.connect.task.state=failed": {Class: Unknown, Harmful: Up},
		"jdbc.query error=none":                                     {Class: Latency, Harmful: Up, Client: true},
		"jdbc.connection error=none":                                {Class: Pool, Harmful: Up, Indirect: true},
		"lettuce db.operation=EVALSHA error=none":                   {Class: Latency, Harmful: Up, Client: true},
		"flower.task.runtime.seconds worker=celery@worker":          {Class: Latency, Harmful: Up, Unit: "s"},
	} {
		assert.Equal(t, want, resolve(text).Properties, text)
	}
}

func TestMisleadingMetricsAreIgnored(t *testing.T) {
	for _, text := range []string{
		"http.client.requests.active status=CLIENT_ERROR outcome=UNKNOWN",
		"kafka.consumer.fetch_latency_avg",
		"kafka.request.time.50p type=FetchConsumer",
		"kafka.connect.task.status kafka.connect.task.state=running",
		"queueSize processorType=BatchSpanProcessor",
		"process.runtime.cpython.cpu.utilization",
		"redis_eventloop_cycles_total",
	} {
		assert.Equal(t, Ignored, resolve(text).Class, text)
	}
}

func TestClassOfOtherMetricsIsGuessed(t *testing.T) {
	for want, names := range map[Class]string{
		Latency:      "TargetResponseTime lat_90 latency-50 ServerLatencyP99(s) memory-store_latency",
		Errors:       "errors err HTTPCode_Target_5XX_Count http5xx failedRequests http.server.request.error_rate rate_limit_errors_total",
		Availability: "availability SuccessRate(%) backend_up",
		Traffic:      "http_server_requests_total http_requests_count RequestCount qps load workload requests_per_second checkout_duration_seconds_count",
		CPU:          "CPUUtilization",
		Memory:       "mem",
		Disk:         "diskio",
		Network:      "NetworkIn",
		Lag:          "ApproximateAgeOfOldestMessage queueDepth kafka_consumer_lag kafka_consumer_fetch_manager_records_lag",
		Ignored:      "worker_limit request_duration_seconds_bucket app_uptime",
		Unknown:      "orders_placed node_requests_active",
	} {
		for name := range strings.FieldsSeq(names) {
			assert.Equal(t, want, resolve(name).Class, name)
			assert.True(t, resolve(name).Guessed(), name)
		}
	}
}

func TestKeptGuessDependsOnTheAttributesAndCannotBeModified(t *testing.T) {
	resolve("checkout_calls_total status=200").Class = Memory

	assert.Equal(t, Traffic, resolve("checkout_calls_total status=200").Class)
	assert.False(t, resolve("checkout_calls_total status=200").Failed)
	assert.True(t, resolve("checkout_calls_total status=500").Failed)
}

func TestGuessedProperties(t *testing.T) {
	for text, want := range map[string]Properties{
		"latency quantile=0.95":         {Class: Latency, Harmful: Up, Quantile: 0.95},
		"Latency Statistic=SampleCount": {Class: Traffic, Harmful: Either},
		"clientLatencyP90(ms)":          {Class: Latency, Harmful: Up, Quantile: 0.9, Client: true, Unit: "ms"},
		"cpu.time cpu.mode=idle":        {Class: CPU, Harmful: Down, Counter: true},
		"cpu_percent mode=system":       {Class: CPU, Harmful: Up, Capacity: 100},
		"FreeableMemory":                {Class: Memory, Harmful: Down},
		"heap_bytes area=old":           {Class: Memory, Harmful: Up, Unit: "By", Sum: true},
	} {
		assert.Equal(t, want, resolve(text).Properties, text)
	}
}

func TestOutcome(t *testing.T) {
	for text, failed := range map[string]bool{
		"grpc_server_handled_total grpc_code=Unknown":                              true,
		"grpc_server_handled_total grpc_code=NotFound":                             false,
		"grpc_server_handled_total grpc_code=Canceled":                             false,
		"grpc.server.call.duration grpc.status=DEADLINE_EXCEEDED":                  true,
		"rpc.server.duration rpc.grpc.status_code=14":                              true,
		"http_server_request_duration_seconds_count http_response_status_code=503": true,
		"http.server.request.duration error.type=404":                              false,
		"http.client.request.duration error.type=ECONNREFUSED":                     true,
		"http_requests_total status=5xx":                                           true,
		"envoy_cluster_upstream_rq_xx envoy_response_code_class=5":                 true,
		"istio_requests_total response_code=200 grpc_response_status=14":           true,
		"haproxy_backend_http_responses_total proxy=orders code=5xx":               true,
		"haproxy_backend_http_responses_total proxy=orders code=4xx":               false,
		"caddy_http_request_duration_seconds code=502":                             true,
		"gen_ai.client.operation.duration error.type=RateLimitError":               true,
		"bullmq.job.duration bullmq.job.status=failed":                             true,
		"bullmq.job.duration bullmq.job.status=delayed":                            false,
		"http.client.requests http.status_code=500 error=none":                     true,
		"http.client.requests http.status_code=UNKNOWN":                            true,
		"http.client.requests http.status_code=404 error=none":                     false,
		"spring.cloud.gateway.requests httpStatusCode=504 status=GATEWAY_TIMEOUT":  true,
		"jdbc.query error=none":                                                    false,
		"jdbc.query error=PSQLException":                                           true,
		"my_rpc_calls_total grpc_code=Unknown":                                     true,
		"my_calls_total outcome=CLIENT_ERROR":                                      false,
	} {
		assert.True(t, resolve(text).HasOutcome, text)
		assert.Equal(t, failed, resolve(text).Failed, text)
	}
}

func TestProbesAndStreamsAreIgnored(t *testing.T) {
	for _, text := range []string{
		"http.server.request.duration http.route=/readyz",
		"http_server_requests_seconds_count uri=/actuator/health/liveness",
		"grpc_server_handling_seconds grpc_type=bidi_stream",
		"grpc_server_handled_total grpc_service=grpc.health.v1.Health",
		"node_filesystem_avail_bytes fstype=squashfs",
		"pg_locks_count mode=accesssharelock",
		"jetstream_consumer_num_pending is_consumer_leader=false",
	} {
		assert.Equal(t, Ignored, resolve(text).Class, text)
		assert.Empty(t, resolve(text).States, text)
	}
}

func TestSubject(t *testing.T) {
	for text, want := range map[string]map[Role]string{
		"kube_pod_status_phase namespace=monitoring pod=ksm-0 exported_namespace=shop exported_pod=db-0": {Namespace: "shop", Pod: "db-0"},
		"haproxy_backend_http_responses_total proxy=orders":                                              {Peer: "orders"},
		"traefik_service_requests_total service=portal@file":                                             {Peer: "portal"},
		"envoy_cluster_upstream_rq_xx cluster_name=outbound|80||cart.shop.svc.cluster.local":             {Peer: "cart.shop.svc.cluster.local"},
		"istio_requests_total source_canonical_service=unknown source_workload=web destination_app=cart": {Service: "web", Peer: "cart"},
		"kubelet_volume_stats_available_bytes persistentvolumeclaim=data-db-0":                           {Service: "db"},
	} {
		assert.Equal(t, want, resolve(text).Subject, text)
	}
}

// The file has the names that Debian 12's node, PostgreSQL, Redis and blackbox exporters and the
// Prometheus plugin of RabbitMQ 3.10.8 expose with their default settings.
// It also has names from the lab's recordings: Java agent 2.34.0, Spring Boot 3.5.16 and 4.0.10,
// Python instrumentations 0.66b1 and redis_exporter 1.99.0.
func TestRealExportersAreMapped(t *testing.T) {
	f, err := os.Open("testdata/exporters.txt")
	require.NoError(t, err)
	defer f.Close()

	for lines := bufio.NewScanner(f); lines.Scan(); {
		assert.False(t, resolve(lines.Text()).Guessed(), lines.Text())
	}
}

func TestRatiosHaveADenominator(t *testing.T) {
	for name, r := range Default().rules {
		for _, s := range r.States {
			// In a large tenant, only status metrics and those with states are read for all services.
			for _, operand := range s.Operands() {
				m := resolve(operand)
				assert.True(t, m.Class == Status || len(m.States) > 0, "%s of %s", operand, name)
			}

			// With On, the metrics may come from different senders, whose labels differ.
			if s.Of != "" && s.On == nil {
				assert.Equal(t, r.Subject, Default().rules[Normalize(s.Of)].Subject, name)
			}
		}
	}
}

func TestVolumesHaveTheSameStatesInBothSpellings(t *testing.T) {
	for _, prefix := range []string{"k8s.volume.", "k8s.pod.volume."} {
		for _, typeKey := range []string{"k8s.volume.type", "k8s.pod.volume.type"} {
			claim := resolve(prefix + "available " + typeKey + "=persistentVolumeClaim")

			require.Equal(t, Status, claim.Class)
			require.Len(t, claim.States, 2)
			require.Equal(t, "full_disk", claim.States[0].Symptom)
			require.Equal(t, Ignored, resolve(prefix+"available "+typeKey+"=secret").Class)
		}

		require.Equal(t, Status, resolve(prefix+"capacity").Class)
	}
}
