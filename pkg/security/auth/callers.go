package auth

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/pkg/config/reload"
)

// shortestToken is the least length of a token whose text we see: 128 bits in hex or base64 are longer.
const shortestToken = 20

// entry is a token of the file, given by one of SHA256, Env and File.
type entry struct {
	Name   string `yaml:"name"`
	Role   string `yaml:"role"`
	Tenant string `yaml:"tenant"`
	SHA256 string `yaml:"sha256"`
	Env    string `yaml:"env"`
	File   string `yaml:"file"`
}

// digest is what is kept of a token.
type digest [sha256.Size]byte

// known is a token and who has it.
type known struct {
	digest
	Caller
}

// callers are who may come in. Many goroutines may use them.
type callers struct {
	tokens  map[[4]byte][]known // by the first bytes of their digest
	issuers map[string]*issuer  // by URL
}

// readCallers reads the file and the secrets that it names. Issuers that were there before and are the same go on.
func readCallers(path string, read reload.Read, deps Deps, before map[string]*issuer) (*callers, error) {
	text, err := read(path)
	if err != nil {
		return nil, err
	}
	var file struct {
		Tokens  []entry        `yaml:"tokens"`
		Issuers []issuerConfig `yaml:"issuers"`
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(&file); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(file.Tokens)+len(file.Issuers) == 0 {
		return nil, errors.New("neither tokens nor issuers, want somebody who may come in")
	}
	c := &callers{tokens: make(map[[4]byte][]known), issuers: make(map[string]*issuer)}
	var faults []error
	for i, e := range file.Tokens {
		if err := c.add(e, read, deps); err != nil {
			faults = append(faults, fmt.Errorf("tokens[%d].%w", i, err))
		}
	}
	for i, of := range file.Issuers {
		issuer, err := newIssuer(of, read, deps)
		if err == nil && c.issuers[of.URL] != nil {
			err = fmt.Errorf("url: %q is given twice, want it once", of.URL)
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("issuers[%d].%w", i, err))
			continue
		}
		c.issuers[of.URL] = issuer.orSame(before[of.URL])
	}
	return c, errors.Join(faults...)
}

func (c *callers) add(e entry, read reload.Read, deps Deps) error {
	role, err := ParseRole(e.Role)
	switch {
	case e.Name == "":
		return errors.New("name: empty, want one to tell who it is")
	case err != nil:
		return fmt.Errorf("role: %w", err)
	case role == Send && e.Tenant == "":
		return errors.New("tenant: empty, want the one as which this token sends")
	case role != Send && e.Tenant != "":
		return fmt.Errorf("tenant: %q with the role %s, which is of all tenants; want none", e.Tenant, role)
	}
	d, err := e.digest(read, deps)
	if err != nil {
		return err
	}
	if _, err := c.lookup(d); err == nil {
		return fmt.Errorf("name: %s has the token of another, want one of its own", e.Name)
	}
	at := [4]byte(d[:])
	c.tokens[at] = append(c.tokens[at], known{d, Caller{Name: e.Name, Role: role, Tenant: e.Tenant}})
	return nil
}

// digest gives the one of the token, wherever that is. No error shows a token.
func (e entry) digest(read reload.Read, deps Deps) (digest, error) {
	var token string
	switch {
	case e.SHA256 != "" && e.Env == "" && e.File == "":
		b, err := hex.DecodeString(e.SHA256)
		if err != nil || len(b) != sha256.Size {
			return digest{}, fmt.Errorf("sha256: %d characters, want the 64 hex digits of the token's SHA-256", len(e.SHA256))
		}
		return digest(b), nil
	case e.Env != "" && e.SHA256 == "" && e.File == "":
		value, ok := deps.LookupEnv(e.Env)
		if !ok {
			return digest{}, fmt.Errorf("env: %s is not set", e.Env)
		}
		token = value
	case e.File != "" && e.SHA256 == "" && e.Env == "":
		content, err := read(e.File)
		if err != nil {
			return digest{}, fmt.Errorf("file: %w", err)
		}
		token = string(content)
	default:
		return digest{}, errors.New("sha256, env, file: want one of them")
	}
	if token = strings.TrimSpace(token); len(token) < shortestToken || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return digest{}, fmt.Errorf("env, file: a token of %d bytes, want at least %d, printable and without spaces", len(token), shortestToken)
	}
	return sha256.Sum256([]byte(token)), nil
}

// find gives who a token stands for.
func (c *callers) find(ctx context.Context, token string) (Caller, error) {
	d := digest(sha256.Sum256([]byte(token)))
	caller, err := c.lookup(d)
	if err == nil {
		return caller, nil
	}
	if issuer := c.issuers[issuerOf(token)]; issuer != nil {
		return issuer.identify(ctx, d, token)
	}
	return Caller{}, err
}

// lookup takes as long for a digest that is nearly right as for any other that begins like it.
func (c *callers) lookup(d digest) (Caller, error) {
	for _, k := range c.tokens[[4]byte(d[:])] {
		if subtle.ConstantTimeCompare(k.digest[:], d[:]) == 1 {
			return k.Caller, nil
		}
	}
	return Caller{}, errUnknown
}
