package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/alecthomas/kong"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/triflow/triflow/demo/shop"
	"github.com/triflow/triflow/gateway/web"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/services/ingestion"
)

// shopCmd runs the demo shop as a separate process.
type shopCmd struct {
	shop.Config
}

// Run generates telemetry until ctx is canceled.
func (c *shopCmd) Run(ctx context.Context) error {
	s, err := shop.New(c.Config, newLogger(os.Stderr, slog.LevelInfo, "text"))
	if err != nil {
		return err
	}
	return s.Run(ctx)
}

const (
	// demoFaultAfter is the delay before the fault starts. An earlier fault would be learned as the baseline.
	demoFaultAfter = time.Minute
	// demoRate is the number of simulated user requests per second.
	demoRate = 20
	// demoBufferBytes is the capacity of each direction of an in-memory connection.
	demoBufferBytes = 256 << 10
)

// demoFlags configures the demo shop in "triflow all".
type demoFlags struct {
	Demo        bool   `name:"demo" help:"Also run the demo shop, inject a fault into it and load its playbooks. Relaxes the default remediation cooldown and rate limit." group:"demo"`
	DemoFault   string `name:"demo-fault" default:"bad-deploy" enum:"none,bad-deploy,slow-leaf,failing-service,saturation,lost-context,retry-storm,one-customer" help:"Fault to inject: none, bad-deploy, slow-leaf, failing-service, saturation, lost-context, retry-storm or one-customer." group:"demo"`
	DemoControl string `name:"demo-control" default:"127.0.0.1:7070" help:"Listen address of the shop's control API." group:"demo"`

	controlURL  string            // set by addDemo
	demoToken   string            // authenticates the shop's telemetry; set by setDemoDefaults
	dialOptions []grpc.DialOption // for the shop's connection to ingestion
}

// printBanner prints the URL of the control API and the scheduled fault.
func (d demoFlags) printBanner(out io.Writer, controlURL string) {
	fmt.Fprintf(out, "  Shop       %s (control API)\n", controlURL)
	if d.DemoFault == "none" {
		return
	}

	outcome := "an incident will appear in the web UI"
	if !web.IsEmbedded() {
		outcome = `"triflow incidents" will list an incident`
	}
	fmt.Fprintf(out, "             %s starts in %v; %s\n", d.DemoFault, demoFaultAfter, outcome)
}

// setDemoDefaults generates a token and a webhook secret, and relaxes the guards that would prevent
// repeating the demo. It keeps the values that the user has set.
func (c *allCmd) setDemoDefaults(k *kong.Context) {
	if !c.Demo {
		return
	}

	c.demoToken = rand.Text()
	if c.Remediation.Webhook.Secret == "" {
		c.Remediation.Webhook.Secret = settings.Secret(rand.Text())
	}
	c.relaxRemediationLimits(k)
}

// relaxRemediationLimits changes the defaults that would keep the demo from being repeated.
func (c *serviceConfigs) relaxRemediationLimits(k *kong.Context) {
	if !isSet(k, "remediation-cooldown") {
		c.Remediation.Planner.Cooldown = 0
	}
	if !isSet(k, "remediation-max-runs-per-hour") {
		c.Remediation.Planner.MaxRunsPerHour = 1000
	}
}

// isSet reports whether a flag has a value from the command line, a file or the environment.
func isSet(k *kong.Context, name string) bool {
	for _, p := range k.Path {
		if p.Flag != nil && p.Flag.Name == name {
			return true
		}
	}

	for _, f := range k.Flags() {
		if f.Name == name && os.Getenv(f.Envs[0]) != "" {
			return true
		}
	}
	return false
}

// listenInProcess returns an in-memory listener, to which the shop connects instead of the OTLP port.
// The shop has no client certificate, and may not be able to verify the server certificate.
func (d *demoFlags) listenInProcess() net.Listener {
	listener := bufconn.Listen(demoBufferBytes)
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
	d.dialOptions = append(d.dialOptions, grpc.WithContextDialer(dial))

	return listener
}

// bearerToken implements credentials.PerRPCCredentials.
type bearerToken string

// GetRequestMetadata returns the Authorization header.
func (t bearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(t)}, nil
}

// RequireTransportSecurity returns false, because the connection does not leave the host.
func (bearerToken) RequireTransportSecurity() bool { return false }

// addDemo adds the demo shop if it is enabled, allows webhooks to it and returns its playbooks.
func (c *allCmd) addDemo(p *process, otlp *ingestion.Service) ([]playbook.File, error) {
	if !c.Demo {
		return nil, nil
	}
	if p.auth.RequiresToken() {
		c.dialOptions = append(c.dialOptions, grpc.WithPerRPCCredentials(bearerToken(c.demoToken)))
	}

	endpoint, _ := otlp.Addrs()
	cfg := shop.Config{
		Endpoint: endpoint.String(), ControlAddress: c.DemoControl, Rate: demoRate, FaultAfter: demoFaultAfter, Seed: 1,
		WebhookSecret: c.Remediation.Webhook.Secret, AllowedHosts: c.AllowedHosts,
	}
	if c.DemoFault != "none" {
		cfg.Fault = c.DemoFault
	}

	s, err := shop.New(cfg, p.logger("shop"), c.dialOptions...)
	if err != nil {
		return nil, fmt.Errorf("demo shop: %w", err)
	}
	p.add(stageFrontend, "demo shop", s.Run, nil)
	c.controlURL = s.ControlURL()
	c.Remediation.Webhook.Allow = append(c.Remediation.Webhook.Allow, s.ControlAddr().IP.String())
	return []playbook.File{{Name: "demo", Text: s.Playbooks()}}, nil
}
