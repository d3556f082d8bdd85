// Package certificate builds client and server TLS configurations from PEM files and reloads them
// when the files change. Between services, a shared secret can replace the files.
package certificate

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/triflow/triflow/pkg/config/reload"
)

// Files holds the optional paths of one side's TLS files.
type Files struct {
	// CA is the CA bundle used to verify the peer.
	CA string
	// Cert and Key are the certificate chain and its private key. They must be set together.
	Cert, Key string
}

// Load returns a reloading configuration with the certificate and a minimum version of TLS 1.2.
// configure customizes it on each load; caPool is nil if CA is unset. If a reload fails, warn is
// called once and the previous configuration stays active.
func (f Files) Load(configure func(c *tls.Config, caPool *x509.CertPool), warn func(error)) (*reload.Value[*tls.Config], error) {
	return reload.New(func(read reload.ReadFunc) (*tls.Config, error) {
		c := &tls.Config{MinVersion: tls.VersionTLS12}
		caPool, err := LoadCAPool(read, f.CA)
		if err != nil {
			return nil, err
		}
		if f.Cert != "" {
			pair, err := f.loadKeyPair(read)
			if err != nil {
				return nil, err
			}

			c.Certificates = []tls.Certificate{pair}
		}
		configure(c, caPool)
		return c, nil
	}, warn, 0)
}

// LoadCAPool reads a CA bundle. It returns nil if path is empty.
func LoadCAPool(read reload.ReadFunc, path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}

	text, err := read(path)
	if err != nil {
		return nil, err
	}

	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no PEM certificates", path)
	}
	return pool, nil
}

func (f Files) loadKeyPair(read reload.ReadFunc) (tls.Certificate, error) {
	cert, err := read(f.Cert)
	if err != nil {
		return tls.Certificate{}, err
	}

	key, err := read(f.Key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
