package system

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// The services of an earlier version are replaced one at a time, during a fault that has paged.
func TestIntegrationRollingUpgradeDuringAFault(t *testing.T) {
	t.Parallel()

	// pause lets each mix of versions analyze the fault at least once.
	const pause = 12 * time.Second

	previous := os.Getenv("TRIFLOW_TEST_PREVIOUS_BINARY")
	if previous == "" {
		t.Skip("make test-upgrade runs this test")
	}

	o := newOutage(t, time.Now().Add(-time.Minute))
	order := []string{"anomaly", "sampling", "assembly", "logs", "diagnosis", "remediation", "ingestion", "gateway"}

	// Release 942b080e rejects a receiver for all tenants, and the fault is in the default tenant.
	for i, flag := range o.flags {
		o.flags[i] = strings.TrimPrefix(flag, "*=")
	}

	args, s := separateServices(t, o.flags)

	running := map[string]*process{}
	run := func(binary, service string) {
		running[service] = launch(t, binary, args[service]...)
		running[service].match(`serving.*service=(` + service + `) `)
		s.gateway = running["gateway"]
	}

	t.Cleanup(func() {
		for _, p := range running {
			p.stop()
		}
	})

	for _, service := range order {
		run(previous, service)
	}

	stopExports := o.exportTo(t, s.otlpHTTP)
	o.awaitPage(s)

	for _, service := range order {
		running[service].stop()
		run(binaryPath, service)
		time.Sleep(pause)
	}

	s.gateway.await(time.Minute, "the incidents", func() bool { return s.get("/api/v1/incidents", nil) == http.StatusOK })
	plan := s.approvePlan()

	stopExports()
	o.requireNothingLost(s, plan)
}

// separateServices returns the arguments of each service, with addresses that stay the same after a restart.
func separateServices(t *testing.T, remediationFlags []string) (args map[string][]string, s *system) {
	ports := freePorts(t, len(services)+2)
	rest, otlp := "127.0.0.1:"+ports[len(services)], "127.0.0.1:"+ports[len(services)+1]

	common := []string{"--admin", "127.0.0.1:0"}
	for i, service := range services {
		common = append(common, "--peer", service+"=static:///127.0.0.1:"+ports[i])
	}

	data := tempPath(t, "data")
	args = map[string][]string{"gateway": slices.Concat([]string{"gateway", "--gateway-listen", rest}, common)}

	for i, service := range services {
		args[service] = slices.Concat([]string{service, "--data", data, "--listen", "127.0.0.1:" + ports[i]}, common)
	}

	args["ingestion"] = append(args["ingestion"], "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", otlp)
	args["remediation"] = append(args["remediation"], remediationFlags...)

	return args, &system{t: t, rest: "http://" + rest, otlpHTTP: "http://" + otlp}
}
