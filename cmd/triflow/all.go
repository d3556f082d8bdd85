package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"

	"github.com/alecthomas/kong"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/cmd/triflow/internal/configuration"
	"github.com/triflow/triflow/cmd/triflow/internal/datadir"
	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/gateway/web"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/security/origin"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/anomaly"
	"github.com/triflow/triflow/services/assembly"
	"github.com/triflow/triflow/services/diagnosis"
	"github.com/triflow/triflow/services/ingestion"
	"github.com/triflow/triflow/services/logs"
	"github.com/triflow/triflow/services/remediation"
	"github.com/triflow/triflow/services/sampling"
)

// serviceConfigs holds the configuration of every service.
type serviceConfigs struct {
	Ingestion   ingestion.Config   `embed:"" prefix:"ingestion-" group:"ingestion"`
	Sampling    sampling.Config    `embed:"" prefix:"sampling-" group:"sampling"`
	Assembly    assembly.Config    `embed:"" prefix:"assembly-" group:"assembly"`
	Logs        logs.Config        `embed:"" prefix:"logs-" group:"logs"`
	Anomaly     anomaly.Config     `embed:"" prefix:"anomaly-" group:"anomaly"`
	Diagnosis   diagnosis.Config   `embed:"" prefix:"diagnosis-" group:"diagnosis"`
	Remediation remediation.Config `embed:"" group:"remediation"`
	Gateway     gateway.Config     `embed:"" prefix:"gateway-" group:"gateway"`
}

// Validate reports all invalid settings.
func (c serviceConfigs) Validate() error {
	return errors.Join(c.Ingestion.Validate(), c.Sampling.Validate(), c.Assembly.Validate(), c.Logs.Validate(),
		c.Anomaly.Validate(), c.Diagnosis.Validate(), c.Remediation.Validate(), c.Gateway.Validate())
}

// allCmd runs all services in one process.
type allCmd struct {
	commonFlags
	demoFlags
	serviceConfigs
	Access            auth.Config `embed:"" group:"access"`
	Admin             string      `name:"admin" default:"127.0.0.1:7508" help:"Listen address for /healthz, /readyz and /metrics, which the gateway also serves."`
	AttestationListen string      `name:"attestation-listen" default:"127.0.0.1:7401" help:"Listen address for receipts from other ingestion instances. Used only if attestation peers are configured."`
}

// Run serves until ctx is canceled.
func (c *allCmd) Run(ctx context.Context, k *kong.Context, out io.Writer) (err error) {
	if external, err := url.Parse(c.Remediation.Notify.ExternalURL); err == nil && external.Hostname() != "" && net.ParseIP(external.Hostname()) == nil {
		c.AllowedHosts = append(c.AllowedHosts, external.Hostname()) // links in notifications must work
	}
	if c.Access.File == "" && c.Access.ClientCAFile == "" {
		public := map[string]string{"ingestion-grpc": c.Ingestion.GRPC, "ingestion-http": c.Ingestion.HTTP}
		if err := c.Remediation.CheckExposure(public); err != nil {
			return err
		}
	}
	if !c.Demo {
		if c.Data, err = datadir.Resolve(c.Data); err != nil {
			return err
		}
	}

	p, err := newProcess("all", c.commonFlags, os.Stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()

	c.setDemoDefaults(k)
	services, err := c.addServices(p)
	if err != nil {
		return err
	}

	grpcAddr, httpAddr := services.ingestion.Addrs()
	c.Gateway.OTLP = gateway.OTLPAddresses{GRPC: grpcAddr.String(), HTTP: httpAddr.String()}
	c.Gateway.TenantHeader = c.Ingestion.TenantHeader

	g, err := p.gateway(c.Gateway, configuration.Effective(k))
	if err != nil {
		return err
	}
	if err := p.serveAdmin(c.Admin); err != nil {
		return err
	}
	if err := c.addAttestationServer(p, services.ingestion); err != nil {
		return err
	}

	return p.run(ctx, func(context.Context) {
		fmt.Fprintf(out, "Triflow %s is ready.\n", buildVersion())

		scheme := p.scheme()
		fmt.Fprintf(out, "  Home page  %s://%s\n", scheme, localAddress(g.Addr()))

		tokenUsers := "the web UI and the API"
		if !web.IsEmbedded() {
			tokenUsers = "the API"

			fmt.Fprintf(out, "             %s\n", web.MissingMessage)
		}

		if !origin.IsExposed(c.Gateway.Listen) {
			tokenUsers = "other hosts, unless they send to the tenant default"
		}

		fmt.Fprintf(out, "  REST       %s://%s/api/v1/services (OpenAPI: /openapi.json)\n", scheme, localAddress(g.Addr()))
		fmt.Fprintf(out, "  OTLP       %s over gRPC, %s://%s over HTTP\n", localAddress(grpcAddr), scheme, localAddress(httpAddr))

		note := ""
		if c.Data == "" {
			note = " (temporary, removed on exit)"
		}
		fmt.Fprintf(out, "  Data       %s%s\n", p.flags.Data, note)
		if p.access.generated != nil {
			fmt.Fprintf(out, "  Token      %s (required for %s; \"triflow tools token\" prints it)\n", datadir.TokenPath(p.flags.Data), tokenUsers)
		}
		if c.Demo {
			c.printBanner(out, c.controlURL)
		}
	})
}

// localAddress returns the address at which this host reaches a listener. A browser cannot open a wildcard address.
func localAddress(listener net.Addr) net.Addr {
	if address, isTCP := listener.(*net.TCPAddr); isTCP && address.IP.IsUnspecified() {
		return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: address.Port}
	}

	return listener
}

// telemetryServices holds the services that receive and store telemetry.
type telemetryServices struct {
	ingestion *ingestion.Service
	assembly  *assembly.Service
	logs      *logs.Service
	anomaly   *anomaly.Service
}

// addServices creates all services except the gateway and connects them in-process.
func (c *allCmd) addServices(p *process) (*telemetryServices, error) {
	// These messages are large or frequent, and are built for each call.
	local := rpc.NewLocal(p.interceptors, rpcTimeout,
		&evidencev1.ReadSeriesResponse{}, &evidencev1.SampleTracesResponse{}, &anomalyv1.ReportProgressRequest{}, &assemblyv1.GetTraceResponse{},
		&anomalyv1.ReadIncrementsResponse{})
	conn := local.Conn()
	p.conn = func(string) grpc.ClientConnInterface { return conn }

	if err := p.setupAuth(c.Access, c.demoToken); err != nil {
		return nil, err
	}
	if c.Demo && p.auth.TLSEnabled() {
		p.demoListener = c.listenInProcess()
	}

	samplingSvc, err := p.sampling(c.Sampling)
	if err != nil {
		return nil, err
	}

	anomalySvc, err := p.anomaly(c.Anomaly)
	if err != nil {
		return nil, err
	}

	assemblySvc, err := p.assembly(c.Assembly, nil)
	if err != nil {
		return nil, err
	}

	logsSvc, err := p.logs(c.Logs)
	if err != nil {
		return nil, err
	}

	diagnosisSvc, err := p.diagnosis(c.Diagnosis)
	if err != nil {
		return nil, err
	}

	ingestionSvc, err := p.ingestion(c.Ingestion, consumers{
		traces: p.pauseWhenFull(assemblySvc), logs: p.pauseWhenFull(logsSvc), metrics: p.pauseWhenFull(anomalySvc),
	})
	if err != nil {
		return nil, err
	}

	playbooks, err := c.addDemo(p, ingestionSvc)
	if err != nil {
		return nil, err
	}

	remediationSvc, err := p.remediation(c.Remediation, playbooks...)
	if err != nil {
		return nil, err
	}

	for _, s := range []rpcService{samplingSvc, anomalySvc, assemblySvc, logsSvc, diagnosisSvc, remediationSvc, ingestionSvc} {
		s.Register(local)
	}
	return &telemetryServices{ingestion: ingestionSvc, assembly: assemblySvc, logs: logsSvc, anomaly: anomalySvc}, nil
}

// addAttestationServer adds a gRPC server for attestation peers, if any are configured.
func (c *allCmd) addAttestationServer(p *process, ingestionSvc *ingestion.Service) error {
	if c.Ingestion.AttestationPeers == "" {
		return nil
	}

	listener, err := p.internalTLS.Listen(c.AttestationListen)
	if err != nil {
		return fmt.Errorf("attestation-listen: %w", err)
	}

	p.closers = append(p.closers, func() error { _ = listener.Close(); return nil }) // may already be closed by Serve
	srv, err := newRPCServer(p, "ingestion", ingestionSvc)
	if err != nil {
		return err
	}
	p.add(stageFrontend, "attestation", func(ctx context.Context) error { return srv.serve(ctx, listener) }, nil)
	return nil
}
