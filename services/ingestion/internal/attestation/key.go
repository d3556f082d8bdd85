package attestation

import (
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/internal/textfile"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

// keyType is a dedicated PEM block type, which prevents sharing keys with other software.
const keyType = "TRIFLOW RECEIPT KEY"

func openSigner(cfg Config) (*receipt.Signer, error) {
	seed, err := loadOrCreateKey(cfg.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("ingestion.attestation-key: %w", err)
	}
	return receipt.NewSigner(cfg.Name, seed)
}

// PublicKey returns the base64 public key of a key file, creating the file if it is missing.
func PublicKey(path string) (public string, err error) {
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

	text, err := textfile.ReadUnchecked(path)
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}

	block, _ := pem.Decode(text)
	switch {
	case block == nil || block.Type != keyType:
		return nil, fmt.Errorf("key file %s: no %s block; create one with `triflow tools attestation-key`", path, keyType)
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
