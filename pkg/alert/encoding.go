package alert

import (
	"bytes"
	"encoding/gob"
	"fmt"
)

// Encode returns the form in which an update is sent between services.
func (u *Update) Encode() ([]byte, error) {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(u); err != nil {
		return nil, fmt.Errorf("encode update of alerts: %w", err)
	}

	return b.Bytes(), nil
}

// DecodeUpdate reverses Update.Encode.
func DecodeUpdate(data []byte) (*Update, error) {
	var u Update
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&u); err != nil {
		return nil, fmt.Errorf("decode update of alerts: %w", err)
	}

	return &u, nil
}
