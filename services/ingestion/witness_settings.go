package ingestion

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

// keyType is a dedicated PEM block type, which prevents sharing keys with other software.
const keyType = "TRIFLOW RECEIPT KEY"

// maxInstances limits the peers file, and therefore the memory used for receipts.
const maxInstances = 64

// instance is an entry of the peers file.
type instance struct {
	Name      string `yaml:"name"`
	Address   string `yaml:"address"`
	PublicKey string `yaml:"public_key"`
}

// peerSet is a parsed peers file.
type peerSet struct {
	ring   receipt.Keyring // includes the local instance
	others []instance
}

// readPeers loads a peers file. It may list the local instance, so that all can share one file.
func readPeers(path string, local *receipt.Signer) (peerSet, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return peerSet{}, fmt.Errorf("read ingestion.attestation-peers: %w", err)
	}
	known, err := parsePeers(text, local)
	if err != nil {
		return peerSet{}, fmt.Errorf("ingestion.attestation-peers: %s: %w", path, err)
	}
	return known, nil
}

func parsePeers(text []byte, local *receipt.Signer) (peerSet, error) {
	var file struct {
		Instances []instance `yaml:"instances"`
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(&file); err != nil && !errors.Is(err, io.EOF) {
		return peerSet{}, err
	}
	if n := len(file.Instances); n > maxInstances {
		return peerSet{}, fmt.Errorf("instances must have at most %d entries, got %d", maxInstances, n)
	}
	var errs []error
	var known peerSet
	keys, owners := map[string]string{local.Instance(): local.PublicKey()}, map[string]string{}
	for i, c := range file.Instances {
		for _, err := range c.validate(local, owners) {
			errs = append(errs, fmt.Errorf("instances[%d].%w", i, err))
		}
		owners[c.PublicKey] = c.Name
		if c.Name == local.Instance() {
			continue
		}
		if keys[c.Name] != "" {
			errs = append(errs, fmt.Errorf("instances[%d].name %q is already in use", i, c.Name))
		}
		keys[c.Name] = c.PublicKey
		known.others = append(known.others, c)
	}
	if len(known.others) == 0 {
		errs = append(errs, fmt.Errorf("instances must list at least one instance other than %s", local.Instance()))
	}
	if err := errors.Join(errs...); err != nil {
		return peerSet{}, err
	}
	var err error
	known.ring, err = receipt.NewKeyring(keys)
	return known, err
}

// validate returns errors that start with a field name. owners maps earlier keys to their
// instances.
func (c instance) validate(local *receipt.Signer, owners map[string]string) []error {
	var errs []error
	if _, err := receipt.NewKeyring(map[string]string{c.Name: c.PublicKey}); err != nil {
		errs = append(errs, fmt.Errorf("public_key: %w", err))
	}
	if owner, taken := owners[c.PublicKey]; taken {
		errs = append(errs, fmt.Errorf("public_key is already used by %q", owner))
	}
	if c.Name == local.Instance() {
		if c.PublicKey != local.PublicKey() {
			errs = append(errs, fmt.Errorf("public_key %s does not match the local key %s", c.PublicKey, local.PublicKey()))
		}
		return errs
	}
	if c.PublicKey == local.PublicKey() {
		errs = append(errs, errors.New("public_key is already used by the local instance"))
	}
	if _, port, err := net.SplitHostPort(c.Address); err != nil || port == "" {
		errs = append(errs, fmt.Errorf("address must be host:port, got %q", c.Address))
	}
	return errs
}

func openSigner(cfg Config, deps Deps) (*receipt.Signer, error) {
	path := cfg.AttestationKey
	if path == "" {
		path = filepath.Join(deps.Dir, "attestation.key")
	}
	seed, err := loadOrCreateKey(path)
	if err != nil {
		return nil, fmt.Errorf("ingestion.attestation-key: %w", err)
	}
	return receipt.NewSigner(cfg.Name, seed)
}

// PublicKey returns the base64 public key of a key file, creating the file if it is missing.
func WitnessKey(path string) (public string, err error) {
	seed, err := loadOrCreateKey(path)
	if err != nil {
		return "", err
	}
	signer, err := receipt.NewSigner("any", seed)
	if err != nil {
		return "", fmt.Errorf("key file %s: %w", path, err)
	}
	return signer.PublicKey(), nil
}

// loadOrCreateKey returns the Ed25519 seed in a key file.
func loadOrCreateKey(path string) ([]byte, error) {
	seed, err := readKey(path)
	if !errors.Is(err, os.ErrNotExist) {
		return seed, err
	}
	if err := createKey(path); err != nil && !errors.Is(err, os.ErrExist) { // another process may have won the race
		return nil, fmt.Errorf("create key file: %w", err)
	}
	return readKey(path)
}

// readKey rejects files with loose permissions. Group read access is allowed because Kubernetes
// mounts secrets that way.
func readKey(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	if mode := info.Mode().Perm(); mode&0o037 != 0 {
		return nil, fmt.Errorf("key file %s: permissions %04o are too open, use 0600", path, mode)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	block, _ := pem.Decode(text)
	switch {
	case block == nil || block.Type != keyType:
		return nil, fmt.Errorf("key file %s: no %s block; create one with `triflow attestation-key`", path, keyType)
	case len(block.Bytes) != ed25519.SeedSize:
		return nil, fmt.Errorf("key file %s: key must be %d bytes, got %d", path, ed25519.SeedSize, len(block.Bytes))
	}
	return block.Bytes, nil
}

// createKey atomically writes a new key from the system's secure random source. It returns
// os.ErrExist instead of overwriting a file.
func createKey(path string) (err error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".attestation-key-*") // mode 0600
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(f.Name())) }()
	err = pem.Encode(f, &pem.Block{Type: keyType, Bytes: key.Seed()})
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Link(f.Name(), path)
}
