package auth

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/pkg/config/reload"
	"github.com/triflow/triflow/pkg/tenant"
)

// minTokenLength applies to plaintext tokens. 128 bits in hex or base64 exceed it.
const minTokenLength = 20

// tokenConfig is a static token in the auth file. Exactly one of SHA256, Env and File must be set.
type tokenConfig struct {
	Name   string `yaml:"name"`
	Role   string `yaml:"role"`
	Tenant string `yaml:"tenant"`
	SHA256 string `yaml:"sha256"`
	Env    string `yaml:"env"`
	File   string `yaml:"file"`
}

// digest is the SHA-256 hash of a token.
type digest [sha256.Size]byte

type staticToken struct {
	digest
	Caller
}

// credentials holds the contents of the auth file. It is safe for concurrent use.
type credentials struct {
	tokens  map[[4]byte][]staticToken // keyed by digest prefix
	issuers map[string]*issuer        // by URL
	// multiTenant is set if any credential can belong to a tenant other than the default.
	multiTenant bool
}

// loadCredentials reads the auth file and the secrets it references. Unchanged issuers are reused
// from previous to preserve their caches.
func loadCredentials(path string, read reload.ReadFunc, deps Deps, previous map[string]*issuer) (*credentials, error) {
	text, err := read(path)
	if err != nil {
		return nil, err
	}
	var file struct {
		Tokens  []tokenConfig  `yaml:"tokens"`
		Issuers []issuerConfig `yaml:"issuers"`
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(&file); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(file.Tokens)+len(file.Issuers) == 0 {
		return nil, errors.New("at least one token or issuer is required")
	}
	c := &credentials{tokens: make(map[[4]byte][]staticToken), issuers: make(map[string]*issuer)}
	var errs []error
	for i, e := range file.Tokens {
		if err := c.add(e, read, deps); err != nil {
			errs = append(errs, fmt.Errorf("tokens[%d].%w", i, err))
		}
	}
	for i, cfg := range file.Issuers {
		issuer, err := newIssuer(cfg, read, deps)
		if err == nil && c.issuers[cfg.URL] != nil {
			err = fmt.Errorf("url %q is a duplicate", cfg.URL)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("issuers[%d].%w", i, err))
			continue
		}
		c.issuers[cfg.URL] = issuer.reuseIfUnchanged(previous[cfg.URL])
		c.multiTenant = c.multiTenant || cfg.TenantClaim != ""
	}
	c.warnUnreadable(deps.Log)
	return c, errors.Join(errs...)
}

// warnUnreadable logs each tenant that has a token for sending but none for reading, which usually
// means that its readers lack the tenant field.
func (c *credentials) warnUnreadable(log *slog.Logger) {
	if len(c.issuers) > 0 {
		return // an issuer may authenticate the readers
	}
	roles := make(map[string]Role)
	for _, tokens := range c.tokens {
		for _, t := range tokens {
			roles[t.Tenant] |= t.Role
		}
	}
	for name, role := range roles {
		if !role.Includes(Read) && roles[tenant.Default].Includes(Read) {
			log.Warn("no token can read the data of this tenant; set tenant on a read or operate token", "tenant", name)
		}
	}
}

func (c *credentials) add(e tokenConfig, read reload.ReadFunc, deps Deps) error {
	role, err := ParseRole(e.Role)
	switch {
	case e.Name == "":
		return errors.New("name is required")
	case err != nil:
		return fmt.Errorf("role: %w", err)
	}
	e.Tenant = cmp.Or(e.Tenant, tenant.Default)
	if err := tenant.Validate(e.Tenant); err != nil {
		return err
	}
	c.multiTenant = c.multiTenant || e.Tenant != tenant.Default
	d, err := e.digest(read, deps)
	if err != nil {
		return err
	}
	if _, err := c.lookup(d); err == nil {
		return fmt.Errorf("name: %s uses the same token as another entry", e.Name)
	}
	prefix := [4]byte(d[:])
	c.tokens[prefix] = append(c.tokens[prefix], staticToken{d, Caller{Name: e.Name, Role: role, Tenant: e.Tenant}})
	return nil
}

// digest loads the token and returns its hash. Errors never include the token.
func (c tokenConfig) digest(read reload.ReadFunc, deps Deps) (digest, error) {
	var token string
	switch {
	case c.SHA256 != "" && c.Env == "" && c.File == "":
		b, err := hex.DecodeString(c.SHA256)
		if err != nil || len(b) != sha256.Size {
			return digest{}, fmt.Errorf("sha256 must be 64 hex digits, got %d characters", len(c.SHA256))
		}
		return digest(b), nil
	case c.Env != "" && c.SHA256 == "" && c.File == "":
		value, ok := deps.LookupEnv(c.Env)
		if !ok {
			return digest{}, fmt.Errorf("env: %s is not set", c.Env)
		}
		token = value
	case c.File != "" && c.SHA256 == "" && c.Env == "":
		content, err := read(c.File)
		if err != nil {
			return digest{}, fmt.Errorf("file: %w", err)
		}
		token = string(content)
	default:
		return digest{}, errors.New("sha256, env, file: exactly one must be set")
	}
	if token = strings.TrimSpace(token); len(token) < minTokenLength || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return digest{}, fmt.Errorf("env, file: token must have at least %d printable characters and no spaces, got %d bytes", minTokenLength, len(token))
	}
	return sha256.Sum256([]byte(token)), nil
}

// authenticate returns the caller for a static token or JWT.
func (c *credentials) authenticate(ctx context.Context, token string) (Caller, error) {
	d := digest(sha256.Sum256([]byte(token)))
	caller, err := c.lookup(d)
	if err == nil {
		return caller, nil
	}
	if issuer := c.issuers[unverifiedIssuer(token)]; issuer != nil {
		return issuer.authenticate(ctx, d, token)
	}
	return Caller{}, err
}

// lookup compares d in constant time with the digests that share its prefix.
func (c *credentials) lookup(d digest) (Caller, error) {
	for _, k := range c.tokens[[4]byte(d[:])] {
		if subtle.ConstantTimeCompare(k.digest[:], d[:]) == 1 {
			return k.Caller, nil
		}
	}
	return Caller{}, errInvalidToken
}
