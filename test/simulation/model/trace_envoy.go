package model

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/triflow/triflow/test/simulation/telemetry"
)

// responseFlags returns Envoy's response flags for the result of a call.
func responseFlags(f *failure) string {
	switch {
	case f == nil, f.reason == answered:
		return "-"
	case f.reason == timedOut:
		return "UT"
	case f.reason == reset:
		return "UC"
	}
	return "UF"
}

// envoyResponse returns the attributes of a response. The status is 0 without a response.
func envoyResponse(status int, flags string) telemetry.Attributes {
	attributes := telemetry.Attributes{"http.status_code", strconv.Itoa(status), "response_flags", flags}
	if status == 0 || status >= http.StatusInternalServerError {
		attributes = append(attributes, "error", "true")
	}
	return attributes
}

func (r *requestTrace) startEnvoy() {
	route := r.request.route

	r.server = r.enter(telemetry.Server, "ingress", telemetry.Attributes{
		"component", "proxy", "http.method", route.Method, "http.url", "http://" + r.process.name + route.Path, "user_agent", r.request.agent,
	})
}

func (r *requestTrace) endEnvoy(f *failure, status int, isAbandoned bool) {
	flags := responseFlags(f)
	if isAbandoned {
		status = 0
		flags = "DC"
	}

	if status >= http.StatusInternalServerError {
		r.server.Fail("")
	}

	r.server.Add(envoyResponse(status, flags))
	r.server.End(r.loop.Now())
}

func (c *callTrace) startEnvoy() {
	address := fmt.Sprint(c.callee.ip(), ":", c.callee.port())

	c.client = c.enter(telemetry.Client, "router "+c.callee.name+" egress", telemetry.Attributes{
		"component", "proxy", "upstream_cluster", c.callee.name, "upstream_address", address, "peer.address", address,
	})
}

// addEnvoyResult records the result of a call. Without a response, the span status stays unset.
func (c *callTrace) addEnvoyResult(f *failure) {
	switch {
	case f == nil:
		c.client.Add(envoyResponse(http.StatusOK, "-"))
	case f.reason == answered:
		c.client.Add(envoyResponse(f.status, "-"))
		c.client.Fail("")
	case f.reason == timedOut, f.reason == canceled:
		c.client.Add(append(envoyResponse(0, "-"), "canceled", "true"))
	default:
		c.client.Add(envoyResponse(0, responseFlags(f)))
	}
}
