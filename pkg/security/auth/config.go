package auth

import (
	"errors"
	"fmt"
)

// Config is of all doors of a process. The zero value has plain text and no tokens.
type Config struct {
	CertFile     string `name:"tls-cert-file" type:"path" help:"Certificate with its chain, in PEM, for TLS where OTLP comes in and where the gateway listens; none: plain text. Read again when it changes." placeholder:"FILE"`
	KeyFile      string `name:"tls-key-file" type:"path" help:"Key of tls-cert-file, in PEM." placeholder:"FILE"`
	ClientCAFile string `name:"tls-client-ca-file" type:"path" help:"Certificates of who may sign those of clients, in PEM; with it every client has to show one, also browsers." placeholder:"FILE"`
	File         string `name:"access" type:"path" help:"File that says by which tokens one may send, read or operate, in YAML; none: everybody may do everything. Read again when it changes." placeholder:"FILE"`
}

// Validate gives every fault of c at once; nil without one.
func (c Config) Validate() error {
	var faults []error
	if (c.CertFile == "") != (c.KeyFile == "") {
		faults = append(faults, fmt.Errorf("tls_cert_file and tls_key_file: %q and %q, want both or none", c.CertFile, c.KeyFile))
	}
	if c.ClientCAFile != "" && c.CertFile == "" {
		faults = append(faults, errors.New("tls_client_ca_file: given without tls_cert_file, want both"))
	}
	return errors.Join(faults...)
}
