// Package signature signs and verifies HTTP requests with the symmetric scheme of Standard Webhooks
// (https://www.standardwebhooks.com): HMAC-SHA256 over "id.timestamp.body".
package signature

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Headers of a signed request.
const (
	// HeaderID identifies the message. Retries keep it, so it serves as an idempotency key.
	HeaderID = "Webhook-Id"
	// HeaderTimestamp is the time of the attempt in Unix seconds.
	HeaderTimestamp = "Webhook-Timestamp"
	// HeaderSignature is a space-separated list of signatures.
	HeaderSignature = "Webhook-Signature"
)

// tolerance limits how long a captured request can be replayed.
const tolerance = 5 * time.Minute

// Key is a signing key.
type Key []byte

// ParseKey returns the key for a secret. A secret that starts with "whsec_" continues with the key
// in base64; any other secret is the key itself. Errors do not contain the secret.
func ParseKey(secret string) (Key, error) {
	key := []byte(secret)
	if encoded, ok := strings.CutPrefix(secret, "whsec_"); ok {
		var err error
		if key, err = base64.StdEncoding.DecodeString(encoded); err != nil {
			return nil, errors.New("secret must be valid base64 after the whsec_ prefix")
		}
	}
	if len(key) == 0 {
		return nil, errors.New("secret must not be empty")
	}
	return key, nil
}

// Sign sets the ID, timestamp and signature headers of a request with the given body.
func Sign(h http.Header, key Key, id string, now time.Time, body []byte) {
	h.Set(HeaderID, id)
	h.Set(HeaderTimestamp, strconv.FormatInt(now.Unix(), 10))
	h.Set(HeaderSignature, compute(h, key, body))
}

// Verify returns an error unless the request was signed with key within 5 minutes of now. An empty
// key verifies no request.
func Verify(h http.Header, key Key, now time.Time, body []byte) error {
	seconds, err := strconv.ParseInt(h.Get(HeaderTimestamp), 10, 64)
	if err != nil || now.Sub(time.Unix(seconds, 0)).Abs() > tolerance {
		return fmt.Errorf("header %s must be within %v of the current time", HeaderTimestamp, tolerance)
	}

	want := []byte(compute(h, key, body))
	for got := range strings.FieldsSeq(h.Get(HeaderSignature)) {
		if len(key) > 0 && hmac.Equal([]byte(got), want) {
			return nil
		}
	}
	return fmt.Errorf("header %s contains no valid signature", HeaderSignature)
}

func compute(h http.Header, key Key, body []byte) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(h.Get(HeaderID) + "." + h.Get(HeaderTimestamp) + "."))
	mac.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
