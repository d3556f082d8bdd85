// Package response applies package redact to the responses of the diagnosis and remediation APIs. Stored
// records are not changed, so their hashes stay valid, and those of earlier versions are masked too.
package response

import (
	"context"
	"hash/maphash"
	"strings"
	"sync/atomic"

	"github.com/fullstorydev/grpchan"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/remediation/audit"
	"github.com/triflow/triflow/pkg/security/redact"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Masked returns a registrar whose services mask the responses and errors of their unary methods.
func Masked(r grpc.ServiceRegistrar) grpc.ServiceRegistrar {
	clean := newCleanSet(cleanBuckets)

	return grpchan.WithUnaryInterceptors(r, func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		resp, err := next(ctx, req)
		if err != nil {
			return nil, maskError(err)
		}
		return maskCopy(resp.(proto.Message), clean), nil
	})
}

// Mask returns a copy of m with the credentials in all its text masked, except in identifiers and bytes.
func Mask[M proto.Message](m M) M { return maskCopy(m, newCleanSet(1)) }

func maskCopy[M proto.Message](m M, clean *cleanSet) M {
	m = proto.CloneOf(m) // a response may share messages with a store
	masker{clean: clean}.message(m.ProtoReflect())
	return m
}

func maskError(err error) error {
	s := status.Convert(err).Proto()

	masked := redact.Message(s.GetMessage())
	if masked == s.GetMessage() {
		return err
	}

	s.Message = masked
	return status.ErrorProto(s)
}

// masker masks messages in place.
type masker struct {
	clean *cleanSet
	// quotations, if set, masks the descriptions of the edits of the enclosing incident.
	quotations *strings.Replacer
}

func (k masker) message(m protoreflect.Message) {
	switch v := m.Interface().(type) {
	case *diagnosisv1.FieldChange: // masked with its change
		return
	case *remediationv1.FieldChange:
		k.plannedField(v)
		return
	case *remediationv1.AuditEntry:
		k.auditEntry(v)
		return
	case *diagnosisv1.Incident:
		k = k.withEdits(v.GetChanges()...)
	case *diagnosisv1.Change:
		k = k.withEdits(v)
	case *diagnosisv1.Revert: // checked by redact.Edit; a mask within it would be written to the cluster
		return
	case *diagnosisv1.ChartPoint: // numerous, and without text
		return
	}

	for field, value := range m.Range {
		k.field(m, field, value)
	}
}

func (k masker) field(m protoreflect.Message, field protoreflect.FieldDescriptor, value protoreflect.Value) {
	isText := field.Kind() == protoreflect.StringKind && !isIdentifier(string(field.Name()))

	switch {
	case field.IsMap():
		k.entries(value.Map(), field.MapValue().Kind())
	case field.IsList() && field.Message() != nil:
		for i := range value.List().Len() {
			k.message(value.List().Get(i).Message())
		}
	case field.IsList() && isText:
		for i := range value.List().Len() {
			value.List().Set(i, protoreflect.ValueOfString(k.text(value.List().Get(i).String())))
		}
	case field.Message() != nil:
		k.message(value.Message())
	case isText:
		m.Set(field, protoreflect.ValueOfString(k.text(value.String())))
	}
}

func (k masker) entries(m protoreflect.Map, kind protoreflect.Kind) {
	for key, value := range m.Range {
		if kind == protoreflect.MessageKind {
			k.message(value.Message())
		} else if kind == protoreflect.StringKind {
			m.Set(key, protoreflect.ValueOfString(redact.Attribute(key.String(), value.String())))
		}
	}
}

// isIdentifier reports whether clients compare the values of a field, or look something up by them. Any
// other field, also a new one, is masked.
func isIdentifier(field string) bool {
	switch field {
	case "id", "name", "namespace", "cluster", "environment", "tenant", "tenants", "service", "services", "instance", "instances", "node",
		"version", "previous_version", "client", "server", "propagation_path", "field", "edit", "lease", "playbook", "playbook_digest",
		"actor", "approver", "decided_by", "team", "manager", "duplicate_of", "next_page_token":
		return true
	case "markdown", "command": // rendered from a masked incident, and from a checked revert
		return true
	}
	return strings.HasSuffix(field, "_id") || strings.HasSuffix(field, "_ids") || strings.HasSuffix(field, "_hash")
}

// prosePath is not the path of any field.
const prosePath = "\x00"

func (k masker) text(s string) string {
	if k.quotations != nil {
		s = k.quotations.Replace(s)
	}
	return k.clean.mask(prosePath, s, func(_, s string) string { return redact.Message(s) })
}

// withEdits masks the fields of changes, and returns a masker that also replaces their descriptions. A
// description quotes a single line of a file, which may not show that it is a credential.
func (k masker) withEdits(changes ...*diagnosisv1.Change) masker {
	var pairs []string
	for _, c := range changes {
		for _, f := range c.GetFields() {
			stored := kube.FieldChange{Before: f.GetBefore(), After: f.GetAfter()}
			masked := kube.FieldChange{Before: k.clean.mask(f.GetPath(), f.GetBefore(), redact.Field), After: k.clean.mask(f.GetPath(), f.GetAfter(), redact.Field)}
			if masked == stored {
				continue
			}

			f.Before = masked.Before
			f.After = masked.After
			f.Redacted = true // keeps a revert from writing the mask
			pairs = append(pairs, stored.String(), masked.String())
		}
	}

	if len(pairs) > 0 {
		k.quotations = strings.NewReplacer(pairs...)
	}
	return k
}

func (k masker) plannedField(f *remediationv1.FieldChange) {
	before, after := f.GetBefore(), f.GetAfter()

	if f.Redacted == nil {
		f.Before = redact.UncheckedField(f.GetPath(), before)
		f.After = redact.UncheckedField(f.GetPath(), after)
	} else {
		f.Before = k.clean.mask(f.GetPath(), before, redact.Field)
		f.After = k.clean.mask(f.GetPath(), after, redact.Field)
	}

	f.Redacted = new(f.GetRedacted() || f.GetBefore() != before || f.GetAfter() != after)
}

// auditEntry marks e as redacted only if its stored form is intact, so that masking hides no modification.
func (k masker) auditEntry(e *remediationv1.AuditEntry) {
	detail := k.text(e.GetDetail())
	e.Redacted = detail != e.GetDetail() && audit.Hash(e) == e.GetHash()
	e.Detail = detail
}

// cleanBuckets makes a cleanSet take 256 KiB.
const cleanBuckets = 1 << 13

// cleanSet holds the hashes of texts that masking does not change, because clients poll the same records.
// A full bucket drops its oldest hash, whose text is then searched again. It is safe for concurrent use.
type cleanSet struct {
	seed    maphash.Seed
	buckets [][4]atomic.Uint64
}

func newCleanSet(buckets int) *cleanSet {
	return &cleanSet{maphash.MakeSeed(), make([][4]atomic.Uint64, buckets)}
}

// mask returns maskText(path, text). All calls with the same path must have the same function.
func (c *cleanSet) mask(path, text string, maskText func(path, text string) string) string {
	hash := maphash.Comparable(c.seed, [2]string{path, text})
	bucket := &c.buckets[hash%uint64(len(c.buckets))]

	for i := range bucket {
		if bucket[i].Load() == hash {
			return text
		}
	}

	masked := maskText(path, text)
	if masked != text {
		return masked
	}

	for i := range bucket {
		hash = bucket[i].Swap(hash)
	}
	return text
}
