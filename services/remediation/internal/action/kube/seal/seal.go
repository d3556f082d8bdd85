// Package seal keeps the credentials in the snapshot of a step out of the store and its backups.
package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"errors"
)

// ErrOtherKey reports that another Key has encrypted a value.
var ErrOtherKey = errors.New("encrypted with another key")

// Value is a JSON document in a snapshot. One of its fields is set.
type Value struct {
	Plain     json.RawMessage `json:",omitempty"`
	Encrypted []byte          `json:",omitempty"`
}

// Key is a random key that exists only in this process. It is safe for concurrent use.
type Key struct{ aead cipher.AEAD }

// NewKey returns a new key.
func NewKey() Key {
	key := make([]byte, 32)
	rand.Read(key)

	// These fail only for another length of key, and another kind of cipher.
	block, _ := aes.NewCipher(key)
	aead, _ := cipher.NewGCMWithRandomNonce(block)

	return Key{aead: aead}
}

// Encrypt returns a value that only k can open.
func (k Key) Encrypt(document []byte) Value {
	return Value{Encrypted: k.aead.Seal(nil, nil, document, nil)}
}

// Open returns the document of a plain or encrypted value, or ErrOtherKey.
func (k Key) Open(v Value) ([]byte, error) {
	if v.Encrypted == nil {
		return v.Plain, nil
	}

	document, err := k.aead.Open(nil, nil, v.Encrypted, nil)
	if err != nil {
		return nil, ErrOtherKey
	}
	return document, nil
}
