package document

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxDocuments         = 1000
	maxVersions          = 50
	maxThresholdVersions = 3
	maxBytes             = 64 << 20
	metadataBytes        = 1 << 10 // upper bound for name, author, comment and other metadata
)

// version is a document version and the global revision that created it.
type version struct {
	*samplingv1.Document
	revision uint64
}

// bytes returns the size that counts toward maxBytes.
func (v version) bytes() int { return len(v.GetContent()) + len(v.GetSource()) + metadataBytes }

// Get returns a version of a document, or ErrNotFound. Number 0 selects the current version.
func (s *State) Get(name string, number uint64) (*samplingv1.Document, error) {
	last := s.last(name)
	if number == 0 && !last.GetDeleted() && last.Document != nil {
		return last.Document, nil
	}

	for _, v := range s.documents[name] {
		if v.GetVersion() == number {
			return v.Document, nil
		}
	}
	if number == 0 {
		return nil, fmt.Errorf("document %s: %w", name, ErrNotFound)
	}
	return nil, fmt.Errorf("version %d of document %s: %w", number, name, ErrNotFound)
}

// List returns the metadata of the documents with a name prefix, sorted by name.
func (s *State) List(prefix string) []*samplingv1.Document {
	var found []*samplingv1.Document
	for _, name := range slices.Sorted(maps.Keys(s.documents)) {
		if last := s.last(name); strings.HasPrefix(name, prefix) && !last.GetDeleted() {
			found = append(found, withoutContent(last.Document))
		}
	}
	return found
}

// Versions returns the metadata of a document's retained versions, newest first.
func (s *State) Versions(name string) ([]*samplingv1.Document, error) {
	if len(s.documents[name]) == 0 {
		return nil, fmt.Errorf("document %s: %w", name, ErrNotFound)
	}
	var found []*samplingv1.Document
	for _, v := range slices.Backward(s.documents[name]) {
		found = append(found, withoutContent(v.Document))
	}
	return found, nil
}

// Changes returns the latest version of each document whose revision differs from seen, in revision
// order, and updates seen. Deletions are returned only for documents in seen.
func (s *State) Changes(prefix string, seen map[string]uint64) []*samplingv1.Document {
	var changed []version
	for name := range s.documents {
		if !strings.HasPrefix(name, prefix) {
			continue
		}

		last := s.last(name)
		before, known := seen[name]
		isUnseenDeletion := last.GetDeleted() && !known
		if before != last.revision && !isUnseenDeletion {
			changed = append(changed, last)
		}
	}

	for name := range seen {
		if _, known := s.documents[name]; !known { // its tombstone was evicted
			changed = append(changed, version{Document: &samplingv1.Document{Name: name, Deleted: true}})
		}
	}
	slices.SortFunc(changed, compareVersions)

	out := make([]*samplingv1.Document, len(changed))
	for i, v := range changed {
		out[i] = v.Document
		if v.GetDeleted() {
			delete(seen, v.GetName())
		} else {
			seen[v.GetName()] = v.revision
		}
	}
	return out
}

// compareVersions orders versions by revision and then by name.
func compareVersions(a, b version) int {
	if c := cmp.Compare(a.revision, b.revision); c != 0 {
		return c
	}
	return strings.Compare(a.GetName(), b.GetName())
}

func (s *State) update(r *samplingv1.UpdateDocumentRequest) (*samplingv1.Document, error) {
	last := s.last(r.GetName())
	isNew := last.GetDeleted() && r.GetEtag() == "" // match already accepts an empty etag for unknown names
	if err := last.match(r.GetName(), r.GetEtag()); err != nil && !isNew {
		return nil, err
	}
	return s.append(&samplingv1.Document{
		Name: r.GetName(), Content: r.GetContent(), Source: r.GetSource(), Author: r.GetAuthor(), Comment: r.GetComment(),
	})
}

func (s *State) remove(r *samplingv1.DeleteDocumentRequest) error {
	if _, err := s.Get(r.GetName(), 0); err != nil {
		return err
	}
	if err := s.last(r.GetName()).match(r.GetName(), r.GetEtag()); err != nil {
		return err
	}
	if r.GetName() == Policies {
		return fmt.Errorf("document %s %w: a policy set is required", Policies, ErrRequired)
	}

	_, err := s.append(&samplingv1.Document{Name: r.GetName(), Author: r.GetAuthor(), Deleted: true})
	return err
}

func (s *State) rollback(r *samplingv1.RollbackDocumentRequest) (*samplingv1.Document, error) {
	old, err := s.Get(r.GetName(), r.GetVersion())
	if err != nil {
		return nil, err
	}
	if old.GetDeleted() {
		return nil, fmt.Errorf("content of version %d of document %s: %w", r.GetVersion(), r.GetName(), ErrNotFound)
	}
	if err := s.last(r.GetName()).match(r.GetName(), r.GetEtag()); err != nil {
		return nil, err
	}
	return s.append(&samplingv1.Document{
		Name: r.GetName(), Content: old.GetContent(), Source: old.GetSource(),
		Author: r.GetAuthor(), Comment: fmt.Sprintf("rollback to version %d", r.GetVersion()),
	})
}

// last returns the latest version, or the zero value for an unknown document.
func (s *State) last(name string) version {
	if all := s.documents[name]; len(all) > 0 {
		return all[len(all)-1]
	}
	return version{}
}

// match returns ErrStale unless etag identifies v.
func (v version) match(name, etag string) error {
	if etag != v.GetEtag() {
		return fmt.Errorf("document %s: %w: got %q, current is %q", name, ErrStale, etag, v.GetEtag())
	}
	return nil
}

// append adds d as the latest version of its document.
func (s *State) append(d *samplingv1.Document) (*samplingv1.Document, error) {
	next, name := version{d, s.revision + 1}, d.GetName()
	if err := s.reserve(name, next.bytes()); err != nil {
		return nil, err
	}

	s.revision = next.revision
	d.Version = s.last(name).GetVersion() + 1
	d.UpdateTime = timestamppb.New(unixTime(s.nanos))
	// The checksum distinguishes equal revisions after a cluster is recreated.
	d.Etag = fmt.Sprintf("%d-%08x", next.revision, crc32.Checksum([]byte(d.GetContent()), castagnoli()))
	s.documents[name] = append(s.documents[name], next)
	s.bytes += next.bytes()
	limit := maxVersions

	switch name {
	case Thresholds:
		limit = maxThresholdVersions
		s.epoch++
	case Policies, Shadow, policy.BoostDocument:
		s.epoch++
	}
	if len(s.documents[name]) > limit {
		s.evict(name)
	}

	for s.bytes > maxBytes {
		s.evict(s.oldest(func(all []version) uint64 {
			if len(all) == 1 {
				return 0
			}
			return all[0].revision
		}))
	}
	return d, nil
}

// reserve returns ErrFull if the version would not fit even after evicting all history. At the
// document limit it evicts the oldest deleted document.
func (s *State) reserve(name string, bytes int) error {
	for other := range s.documents {
		if other != name {
			bytes += s.last(other).bytes()
		}
	}
	if bytes > maxBytes {
		return fmt.Errorf("document %s: %w: total of %d bytes exceeds the limit of %d", name, ErrFull, bytes, maxBytes)
	}
	if len(s.documents[name]) > 0 || len(s.documents) < maxDocuments {
		return nil
	}

	deleted := s.oldest(func(all []version) uint64 {
		if last := all[len(all)-1]; last.GetDeleted() {
			return last.revision
		}
		return 0
	})
	if deleted == "" {
		return fmt.Errorf("document %s: %w: limit is %d documents", name, ErrFull, maxDocuments)
	}

	for len(s.documents[deleted]) > 0 {
		s.evict(deleted)
	}
	return nil
}

// oldest returns the name of the document with the lowest non-zero revision, or "".
func (s *State) oldest(revision func([]version) uint64) string {
	var found string
	var lowest uint64
	for name, all := range s.documents {
		if r := revision(all); r > 0 && (lowest == 0 || r < lowest) {
			found, lowest = name, r
		}
	}
	return found
}

// evict removes a document's oldest version. It copies the slice, which a snapshot may share.
func (s *State) evict(name string) {
	s.bytes -= s.documents[name][0].bytes()
	if s.documents[name] = slices.Clone(s.documents[name][1:]); len(s.documents[name]) == 0 {
		delete(s.documents, name)
	}
}

func withoutContent(d *samplingv1.Document) *samplingv1.Document {
	return &samplingv1.Document{
		Name: d.GetName(), Version: d.GetVersion(), Etag: d.GetEtag(), UpdateTime: d.GetUpdateTime(),
		Author: d.GetAuthor(), Comment: d.GetComment(), Deleted: d.GetDeleted(),
	}
}

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }
