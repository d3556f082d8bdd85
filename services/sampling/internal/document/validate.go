package document

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// MaxContentBytes is the maximum size of a document's content.
const MaxContentBytes = 1 << 20

const (
	maxNameBytes = 128
	maxNoteBytes = 256 // limits author, comment, lease name and holder
	minTTL       = time.Second
	maxTTL       = 24 * time.Hour
	nameAlphabet = "abcdefghijklmnopqrstuvwxyz0123456789-_."
)

// Violation describes an invalid request field.
type Violation struct{ Path, Text string }

// Validate returns all violations in a document or lease request.
func Validate(request proto.Message) []Violation {
	var c validator
	switch r := request.(type) {
	case *samplingv1.UpdateDocumentRequest:
		c.name(r.GetName())
		c.length("content", r.GetContent(), 0, MaxContentBytes)
		c.length("content", r.GetSource(), 0, MaxContentBytes)
		c.length("author", r.GetAuthor(), 0, maxNoteBytes)
		c.length("comment", r.GetComment(), 0, maxNoteBytes)
	case *samplingv1.DeleteDocumentRequest:
		c.name(r.GetName())
		c.etag(r.GetEtag())
		c.length("author", r.GetAuthor(), 0, maxNoteBytes)
	case *samplingv1.RollbackDocumentRequest:
		c.name(r.GetName())
		c.etag(r.GetEtag())
		c.length("author", r.GetAuthor(), 0, maxNoteBytes)
		if r.GetVersion() == 0 {
			c.add("version", "is required")
		}
	case *samplingv1.AcquireLeaseRequest:
		c.length("name", r.GetName(), 1, maxNoteBytes)
		c.length("holder", r.GetHolder(), 1, maxNoteBytes)
		if ttl := r.GetTtl().AsDuration(); r.GetTtl().CheckValid() != nil || ttl < minTTL || ttl > maxTTL {
			c.add("ttl", "must be between %s and %s, got %s", minTTL, maxTTL, ttl)
		}
	case *samplingv1.ReleaseLeaseRequest:
		c.length("name", r.GetName(), 1, maxNoteBytes)
		c.length("holder", r.GetHolder(), 1, maxNoteBytes)
	}
	return c.violations
}

type validator struct{ violations []Violation }

func (v *validator) add(path, format string, args ...any) {
	v.violations = append(v.violations, Violation{path, fmt.Sprintf(format, args...)})
}

func (v *validator) name(name string) {
	v.length("name", name, 1, maxNameBytes)
	if i := strings.IndexFunc(name, func(r rune) bool { return !strings.ContainsRune(nameAlphabet, r) }); i >= 0 {
		v.add("name", "invalid character %q at offset %d; use a-z, 0-9, '-', '_' or '.'", []rune(name[i:])[0], i)
	}
}

func (v *validator) length(path, text string, minBytes, limit int) {
	if n := len(text); n < minBytes || n > limit {
		v.add(path, "must be %d to %d bytes, got %d", minBytes, limit, n)
	}
}

func (v *validator) etag(etag string) {
	if etag == "" {
		v.add("etag", "is required; use the etag of the current version")
	}
}
