package kube

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
)

// sealed is a value in a snapshot. If the value has credentials, it is encrypted with a key that exists only in this process,
// so that neither the store nor a backup reveals them.
type sealed struct {
	Plain     json.RawMessage `json:",omitempty"`
	Encrypted []byte          `json:",omitempty"`
}

// newSealer returns a cipher with a random key.
func newSealer() cipher.AEAD {
	key := make([]byte, 32)
	rand.Read(key)

	// These fail only for another length of key, and another kind of cipher.
	block, _ := aes.NewCipher(key)
	sealer, _ := cipher.NewGCMWithRandomNonce(block)

	return sealer
}

func (c *cluster) seal(w objectWrite) (sealed, error) {
	data, err := json.Marshal(w)
	if err != nil || !w.hasCredentials {
		return sealed{Plain: data}, err
	}
	return sealed{Encrypted: c.sealer.Seal(nil, nil, data, nil)}, nil
}

// unseal returns action.ErrTargetChanged if another process has encrypted the value.
func (c *cluster) unseal(s sealed) (w objectWrite, err error) {
	data := []byte(s.Plain)

	if s.Encrypted != nil {
		if data, err = c.sealer.Open(nil, nil, s.Encrypted, nil); err != nil {
			return w, changed("the step writes credentials, which Triflow does not keep across a restart")
		}
	}

	if err := json.Unmarshal(data, &w); err != nil {
		return w, refused("invalid snapshot: %v", err)
	}
	return w, nil
}
