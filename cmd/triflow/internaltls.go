package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/security/certificate"
	"github.com/triflow/triflow/pkg/security/origin"
)

// loadInternalTLS sets p.internalTLS from the secret or the certificate files, if there are any.
func (p *process) loadInternalTLS() (err error) {
	files := certificate.Files{CA: p.flags.InternalCA, Cert: p.flags.InternalCert, Key: p.flags.InternalKey}

	if p.flags.InternalSecret == "" {
		p.internalTLS, err = certificate.LoadPeerTLS(files, func(err error) {
			p.log.Error("failed to reload internal TLS certificates, keeping the previous ones", "error", err)
		})
		if err != nil {
			return fmt.Errorf("internal TLS: %w", err)
		}

		return nil
	}

	if files != (certificate.Files{}) {
		return errors.New("set either --internal-secret or the --internal-tls-* files, not both")
	}

	if p.internalTLS, err = certificate.DerivePeerTLS(string(p.flags.InternalSecret)); err != nil {
		return fmt.Errorf("internal-secret: %w", err)
	}

	return nil
}

// checkPlaintextPeers returns an error if a static peer is on another host. Such a peer accepts only
// mTLS, and a stranger at its address would receive the calls.
func (f discoveryFlags) checkPlaintextPeers() error {
	if f.Discovery != "static" {
		return nil
	}

	for _, service := range slices.Sorted(maps.Keys(f.Peer)) {
		target := f.Peer[service]
		addresses := target[strings.LastIndex(target, "/")+1:]

		if slices.ContainsFunc(strings.Split(addresses, ","), origin.IsExposed) {
			return fmt.Errorf("peer %s: %s %w", service, target, certificate.ErrNotLoopback)
		}
	}

	return nil
}
