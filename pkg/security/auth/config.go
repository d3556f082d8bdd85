package auth

import (
	"errors"
	"fmt"
)

// Config configures all public listeners of a process. The zero value disables TLS and
// authentication.
type Config struct {
	CertFile     string `name:"tls-cert-file" type:"path" help:"PEM certificate chain for the OTLP receivers and the gateway. Reloaded on change. If unset, TLS is disabled." placeholder:"FILE"`
	KeyFile      string `name:"tls-key-file" type:"path" help:"PEM private key for --tls-cert-file." placeholder:"FILE"`
	ClientCAFile string `name:"tls-client-ca-file" type:"path" help:"PEM CA bundle for verifying clients. If set, all clients, including browsers, must present a certificate." placeholder:"FILE"`
	File         string `name:"auth-file" type:"path" help:"YAML file of bearer tokens, OIDC issuers and their roles (send, read, operate). Reloaded on change. If unset, an address other than loopback requires a generated token, except for sending to the tenant default." placeholder:"FILE"`
}

// Validate returns all configuration errors, joined.
func (c Config) Validate() error {
	var errs []error
	if (c.CertFile == "") != (c.KeyFile == "") {
		errs = append(errs, fmt.Errorf("tls-cert-file and tls-key-file must be set together, got %q and %q", c.CertFile, c.KeyFile))
	}
	if c.ClientCAFile != "" && c.CertFile == "" {
		errs = append(errs, errors.New("tls-client-ca-file must be set together with tls-cert-file"))
	}
	return errors.Join(errs...)
}
