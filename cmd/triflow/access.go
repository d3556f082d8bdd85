package main

import (
	"errors"
	"os"
	"slices"

	"github.com/triflow/triflow/cmd/triflow/internal/datadir"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/security/authstate"
	"github.com/triflow/triflow/pkg/security/origin"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// processAccess holds what is needed to create the authenticators of a process.
type processAccess struct {
	config auth.Config
	deps   auth.Deps
	state  *authstate.State

	isStateAdded bool
	// generated is nil unless a listener requires the generated token.
	generated *auth.Authenticator
}

// setupAuth sets p.auth to the configured TLS and authentication. p.conn must be set.
func (p *process) setupAuth(cfg auth.Config, demoToken string) (err error) {
	state := authstate.New(samplingv1.NewDocumentServiceClient(p.conn("sampling")), p.log)
	deps := auth.Deps{Log: p.log, Meter: p.meter("access"), Now: now, LookupEnv: os.LookupEnv, Shared: state, DemoToken: demoToken}

	p.access = processAccess{config: cfg, deps: deps, state: state}
	p.auth, err = auth.New(cfg, deps)

	return err
}

// authFor returns the authenticator of public listeners. If other hosts can reach one of the addresses
// and no authentication is configured, it requires the generated token.
func (p *process) authFor(addresses ...string) (_ *auth.Authenticator, err error) {
	isInMemory := p.listen != nil
	if isInMemory || !slices.ContainsFunc(addresses, origin.IsExposed) || p.auth.IsEnabled() {
		return p.auth, nil
	}

	if p.access.generated == nil {
		p.access.state.RequireToken(p.writeToken)
		p.addAuthState()
		p.access.generated, err = auth.NewWithGeneratedToken(p.access.config, p.access.deps)
	}

	return p.access.generated, err
}

// gatewayAuth is authFor for the gateway, which also needs the shared state for its sessions.
func (p *process) gatewayAuth(address string) (*auth.Authenticator, error) {
	access, err := p.authFor(address)
	if access.RequiresToken() {
		p.addAuthState()
	}

	return access, err
}

// addAuthState keeps the shared state current. Calls after the first have no effect.
func (p *process) addAuthState() {
	if p.access.isStateAdded {
		return
	}

	p.access.isStateAdded = true
	p.add(stageFrontend, "authentication", p.access.state.Run, func() error {
		// The sampling service stores the token, and is not discovered until it is ready. Ingestion
		// must accept telemetry while sampling is down.
		if p.access.generated == nil || p.service == "sampling" || p.service == "ingestion" {
			return nil
		}

		return p.access.state.Ready()
	})
}

// writeToken writes the copy of the generated token, and logs where it is.
func (p *process) writeToken(token string) {
	path := datadir.TokenPath(p.flags.Data)
	content := token + "\n"

	// An unchanged file is not written, because the disk may be full.
	if current, _ := os.ReadFile(path); string(current) != content {
		err := errors.Join(os.MkdirAll(p.flags.Data, 0o700), os.WriteFile(path, []byte(content), 0o600))
		if err != nil {
			p.log.Error("failed to write the generated token; set --data to a writable directory, or set --auth-file", "error", err)
			return
		}
	}

	p.log.Info(`other hosts can reach this process, so it requires the generated token, except for sending to the tenant default; "triflow tools token" prints it`, "file.path", path)
}
