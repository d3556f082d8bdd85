// Package certificate makes the TLS of both sides of a connection from files in PEM, and keeps up with them when they change.
package certificate

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/triflow/triflow/pkg/config/reload"
)

// Files are what one side proves itself by, and how it knows the other. Any may be empty.
type Files struct {
	// CA has the certificates of who may sign those of the other side.
	CA string
	// Cert and Key are the own certificate with its chain, and its key: both or none.
	Cert, Key string
}

// Open reads the files for the first time. For each new state of them, finish adds to a configuration with the own
// certificate and TLS 1.2 at least; authorities is nil without CA. warn hears once of files that cannot be used, while
// those before stay in force.
func (f Files) Open(finish func(c *tls.Config, authorities *x509.CertPool), warn func(error)) (*reload.Value[*tls.Config], error) {
	return reload.New(func(read reload.Read) (*tls.Config, error) {
		c := &tls.Config{MinVersion: tls.VersionTLS12}
		authorities, err := Authorities(read, f.CA)
		if err != nil {
			return nil, err
		}
		if f.Cert != "" {
			own, err := f.own(read)
			if err != nil {
				return nil, err
			}
			c.Certificates = []tls.Certificate{own}
		}
		finish(c, authorities)
		return c, nil
	}, warn, 0)
}

// Authorities reads the certificates of who may sign others; nil without a path.
func Authorities(read reload.Read, path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	text, err := read(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM", path)
	}
	return pool, nil
}

func (f Files) own(read reload.Read) (tls.Certificate, error) {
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
