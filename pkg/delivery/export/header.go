package export

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/config/reload"
	"github.com/triflow/triflow/pkg/config/settings"
)

// Secret is the source of a sensitive header value. Exactly one of Env and File must be set. The
// value is redacted from logs, faults and backend messages.
type Secret struct {
	// Env is the name of an environment variable.
	Env string `yaml:"env"`
	// File is a path. The content is trimmed and is reloaded when it changes.
	File string `yaml:"file"`
	// Prefix is prepended to the value, for example "Bearer ".
	Prefix string `yaml:"prefix"`
}

// headers holds the request headers of an endpoint. It is safe for concurrent use.
type headers struct {
	fixed   map[string]string
	secrets []secret
}

type secret struct {
	name, prefix string
	value        func() string
}

func newHeaders(e Endpoint, deps Deps) (*headers, error) {
	h := &headers{fixed: e.Headers}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(e.Secrets)) {
		s := e.Secrets[name]
		value, err := s.open(deps)
		if err != nil {
			errs = append(errs, fmt.Errorf("secrets.%s: %w", name, err))
			continue
		}

		h.secrets = append(h.secrets, secret{name, s.Prefix, value})
	}
	return h, errors.Join(errs...)
}

// open loads the secret and returns a function that yields its current value.
func (s Secret) open(deps Deps) (func() string, error) {
	if s.Env != "" {
		value, ok := deps.LookupEnv(s.Env)
		if !ok {
			return nil, fmt.Errorf("env: %s is not set", s.Env)
		}

		value, err := secretValue([]byte(value))
		return func() string { return value }, err
	}

	r, err := reload.New(func(read reload.ReadFunc) (string, error) {
		content, err := read(s.File)
		if err != nil {
			return "", err
		}
		return secretValue(content)
	}, func(err error) {
		deps.Log.Warn("failed to reload secret; keeping the previous value", "error", err)
	}, 0)
	if err != nil {
		return nil, fmt.Errorf("file: %w", err)
	}
	return r.Get, nil
}

// secretValue trims and validates a secret.
func secretValue(content []byte) (string, error) {
	value := string(bytes.TrimSpace(content))
	if value == "" || !isPrintable(value) {
		return "", fmt.Errorf("value must be one non-empty printable line, got %d bytes", len(value))
	}
	return value, nil
}

func (h *headers) forEach(f func(name, value string)) {
	for name, value := range h.fixed {
		f(name, value)
	}

	for _, s := range h.secrets {
		f(s.name, s.prefix+s.value())
	}
}

// redact removes secrets from text, because some backends echo rejected tokens.
func (h *headers) redact(text string) string {
	for _, s := range h.secrets {
		text = strings.ReplaceAll(text, s.value(), settings.Redacted)
	}
	return text
}

func (s Secret) validate() error {
	switch {
	case (s.Env == "") == (s.File == ""):
		return fmt.Errorf("env or file must be set, but not both; got %q and %q", s.Env, s.File)
	case !isPrintable(s.Prefix):
		return errors.New("prefix must contain only printable characters")
	}
	return nil
}

// validHeaderName reports whether name is well formed and not reserved by a transport.
func validHeaderName(name string) bool {
	lower := strings.ToLower(name)
	if strings.HasPrefix(lower, "grpc-") || slices.Contains([]string{"content-type", "content-encoding", "content-length", "te"}, lower) {
		return false
	}

	for _, r := range lower {
		isLetter := 'a' <= r && r <= 'z'
		isDigit := '0' <= r && r <= '9'
		isSeparator := r == '-' || r == '_'
		if !isLetter && !isDigit && !isSeparator {
			return false
		}
	}
	return name != ""
}

func isPrintable(value string) bool {
	return !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' })
}
