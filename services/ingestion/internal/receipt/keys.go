package receipt

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Verification errors.
var (
	ErrUnknownInstance = errors.New("unknown instance")
	ErrSignature       = errors.New("invalid signature")
)

// VerifyError identifies the receipt that failed verification.
type VerifyError struct {
	Index   int
	Receipt Receipt
	err     error
}

// Error implements error.
func (e *VerifyError) Error() string { return fmt.Sprintf("receipts[%d]: %v", e.Index, e.err) }

// Unwrap returns an error that wraps ErrUnknownInstance or ErrSignature.
func (e *VerifyError) Unwrap() error { return e.err }

// Signer signs the receipts of one instance.
type Signer struct {
	instance string
	key      ed25519.PrivateKey
}

// NewSigner returns a Signer for a secret 32-byte Ed25519 seed.
func NewSigner(instance string, seed []byte) (*Signer, error) {
	if n := len(instance); n == 0 || n > MaxName {
		return nil, fmt.Errorf("instance name must be 1 to %d bytes, got %d", MaxName, n)
	}
	if len(seed) != ed25519.SeedSize {
		return nil, fmt.Errorf("seed must be %d bytes, got %d", ed25519.SeedSize, len(seed))
	}
	return &Signer{instance: instance, key: ed25519.NewKeyFromSeed(seed)}, nil
}

// Instance returns the name that appears in receipts.
func (s *Signer) Instance() string { return s.instance }

// PublicKey returns the base64-encoded public key.
func (s *Signer) PublicKey() string {
	return base64.StdEncoding.EncodeToString(s.key.Public().(ed25519.PublicKey))
}

// sign must only be called by Store.Sign, which ensures one receipt per batch.
func (s *Signer) sign(b Batch, d Digest, at int64) Receipt {
	r := Receipt{Instance: s.instance, Batch: b, Digest: d, Time: at}
	copy(r.Signature[:], ed25519.Sign(s.key, r.message()))
	return r
}

// Keyring is an immutable set of public keys.
type Keyring struct{ keys map[string]ed25519.PublicKey }

// NewKeyring parses base64 public keys by instance name. The error lists every invalid entry.
func NewKeyring(keys map[string]string) (Keyring, error) {
	k := Keyring{keys: make(map[string]ed25519.PublicKey, len(keys))}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		key, err := base64.StdEncoding.DecodeString(keys[name])
		switch {
		case len(name) == 0 || len(name) > MaxName:
			errs = append(errs, fmt.Errorf("instance name %q must be 1 to %d bytes", name, MaxName))
		case err != nil:
			errs = append(errs, fmt.Errorf("key of instance %q: %w", name, err))
		case len(key) != ed25519.PublicKeySize:
			errs = append(errs, fmt.Errorf("key of instance %q must be %d bytes, got %d", name, ed25519.PublicKeySize, len(key)))
		default:
			k.keys[name] = key
		}
	}
	return k, errors.Join(errs...)
}

// Verify checks the signature of r. The error wraps ErrUnknownInstance or ErrSignature.
func (k Keyring) Verify(r Receipt) error {
	key, known := k.keys[r.Instance]
	if !known {
		return fmt.Errorf("receipt of %q: %w", r.Instance, ErrUnknownInstance)
	}
	if !ed25519.Verify(key, r.message(), r.Signature[:]) {
		return fmt.Errorf("receipt of %q for batch %d of %q: %w", r.Instance, r.Sequence, r.Stream, ErrSignature)
	}
	return nil
}
