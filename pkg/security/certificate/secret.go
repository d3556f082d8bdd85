package certificate

import (
	"crypto/ed25519"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// minSecretLength is the length of 128 random bits in hexadecimal.
	minSecretLength = 32
	// minDistinctTrigrams rejects a repeated word. A random secret of minSecretLength has about 30
	// distinct sequences of three characters.
	minDistinctTrigrams = 20

	// Processes with different values of these two constants cannot connect to each other.
	keySalt = "triflow internal CA v1"
	// keyIterations slows down guessing, because every client receives a certificate against which it
	// can test a guess. It is the number that OWASP recommends for PBKDF2 with SHA-256.
	keyIterations = 600_000
)

// DerivePeerTLS returns mutual TLS between the processes that have the same secret. The secret
// determines the key of a CA, with which each process signs a certificate for a random key. The secret
// is never sent, so neither a stranger that a process dials nor an eavesdropper learns it.
//
// Surrounding white space is ignored. It returns an error, which does not quote the secret, if the
// secret is shorter than 32 bytes or repetitive. It takes about 0.1 s.
func DerivePeerTLS(secret string) (*PeerTLS, error) {
	secret = strings.TrimSpace(secret)
	if err := checkStrength(secret); err != nil {
		return nil, fmt.Errorf(`%w; generate one with "openssl rand -hex 32"`, err)
	}

	seed, err := pbkdf2.Key(sha256.New, secret, []byte(keySalt), keyIterations, ed25519.SeedSize)
	if err != nil {
		return nil, fmt.Errorf("derive the key of the CA: %w", err)
	}

	caKey := ed25519.NewKeyFromSeed(seed)

	ca, err := createCA(caKey)
	if err != nil {
		return nil, fmt.Errorf("create the CA: %w", err)
	}

	pair, err := issuePeerCertificate(ca, caKey)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate: %w", err)
	}

	caPool := x509.NewCertPool()
	caPool.AddCert(ca)

	config := &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}}
	configurePeerTLS(config, caPool)

	return &PeerTLS{config: func() *tls.Config { return config }}, nil
}

// checkStrength rejects secrets that are evidently not random.
func checkStrength(secret string) error {
	if len(secret) < minSecretLength {
		return fmt.Errorf("must have at least %d random characters, got %d", minSecretLength, len(secret))
	}

	trigrams := map[string]bool{}
	for i := range len(secret) - 2 {
		trigrams[secret[i:i+3]] = true
	}

	if len(trigrams) < minDistinctTrigrams {
		return errors.New("must be random, but repeats itself")
	}

	return nil
}

func createCA(key ed25519.PrivateKey) (*x509.Certificate, error) {
	template := newTemplate("Triflow internal CA")
	template.IsCA = true
	template.KeyUsage = x509.KeyUsageCertSign

	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}

	return x509.ParseCertificate(der)
}

func issuePeerCertificate(ca *x509.Certificate, caKey ed25519.PrivateKey) (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}

	template := newTemplate(PeerName)
	template.DNSNames = []string{PeerName}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}

	der, err := x509.CreateCertificate(rand.Reader, template, ca, public, caKey)
	if err != nil {
		return tls.Certificate{}, err
	}

	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, nil
}

// newTemplate returns a certificate that never expires (RFC 5280, section 4.1.2.5), because the secret
// does not. A wrong clock therefore cannot separate the processes.
func newTemplate(commonName string) *x509.Certificate {
	return &x509.Certificate{
		Subject:               pkix.Name{CommonName: commonName},
		NotBefore:             time.Unix(0, 0),
		NotAfter:              time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
		BasicConstraintsValid: true,
	}
}
