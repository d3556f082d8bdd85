package document_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// model is a reference implementation that retains every version.
type model struct {
	texts  map[string][]*string // nil marks a deletion
	etags  map[string]string    // etag of each latest version
	epoch  uint64
	token  uint64
	now    time.Duration
	leases map[string]*modelLease
}

type modelLease struct {
	holder    string
	token     uint64
	remaining time.Duration
}

func (m *model) exists(name string) bool {
	all := m.texts[name]
	return len(all) > 0 && all[len(all)-1] != nil
}

func (m *model) write(name string, text *string) {
	m.texts[name] = append(m.texts[name], text)
	if slices.Contains([]string{"policies", "shadow", "thresholds"}, name) {
		m.epoch++
	}
}

// advance expires leases. Moving the clock backwards leaves their remaining time unchanged.
func (m *model) advance(now time.Duration) {
	for name, l := range m.leases {
		if l.remaining -= max(0, now-m.now); l.remaining <= 0 {
			delete(m.leases, name)
		}
	}

	m.now = now
}

// step draws a request, applies it to the model and returns the expected error.
func (m *model) step(t *rapid.T) (request proto.Message, want error) {
	name := rapid.SampledFrom([]string{"policies", "shadow", "thresholds", "agent.a", "b"}).Draw(t, "name")
	holder := rapid.SampledFrom([]string{"x", "y"}).Draw(t, "holder")
	etag := m.etags[name]
	if stale := rapid.IntRange(0, 5).Draw(t, "stale") == 0; stale {
		etag = "0-old"
	}

	match := func() error {
		if etag != m.etags[name] {
			return document.ErrStale
		}
		return nil
	}
	switch rapid.IntRange(0, 6).Draw(t, "kind") {
	default:
		text := rapid.StringMatching(`[a-c\n]{0,9}`).Draw(t, "text")
		if !m.exists(name) && rapid.Bool().Draw(t, "new") {
			etag = ""
		} else {
			want = match()
		}
		if want == nil {
			m.write(name, &text)
		}
		return &samplingv1.UpdateDocumentRequest{Name: name, Content: text, Etag: etag}, want
	case 1:
		if etag == "" {
			etag = "0-none"
		}

		switch want = match(); {
		case !m.exists(name):
			want = document.ErrNotFound
		case want == nil && name == "policies":
			want = document.ErrRequired
		case want == nil:
			m.write(name, nil)
		}
		return &samplingv1.DeleteDocumentRequest{Name: name, Etag: etag}, want
	case 2:
		if etag == "" {
			etag = "0-none"
		}

		all := m.texts[name]
		to := rapid.IntRange(1, len(all)+1).Draw(t, "version")
		kept := 50
		if name == "thresholds" {
			kept = 3
		}

		switch want = match(); {
		case to > len(all) || to <= len(all)-kept || all[to-1] == nil:
			want = document.ErrNotFound
		case want == nil:
			m.write(name, all[to-1])
		}
		return &samplingv1.RollbackDocumentRequest{Name: name, Version: uint64(to), Etag: etag}, want
	case 3, 4:
		ttl := time.Duration(rapid.IntRange(1, 20).Draw(t, "ttl")) * time.Second
		switch l := m.leases[name]; {
		case l == nil:
			m.token++
			m.leases[name] = &modelLease{holder, m.token, ttl}
		case l.holder == holder:
			l.remaining = ttl
		default:
			want = document.ErrHeld
		}
		return &samplingv1.AcquireLeaseRequest{Name: name, Holder: holder, Ttl: durationpb.New(ttl)}, want
	case 5:
		if l := m.leases[name]; l != nil && l.holder == holder {
			delete(m.leases, name)
		}
		return &samplingv1.ReleaseLeaseRequest{Name: name, Holder: holder}, nil
	case 6:
		return &samplingv1.ListLeasesRequest{}, nil
	}
}

// check compares the observable state of s with the model.
func (m *model) check(t *rapid.T, s *document.State) {
	require.Equal(t, m.epoch, s.Epoch())
	var names []string
	for name, all := range m.texts {
		got, err := s.Get(name, 0)
		if !m.exists(name) {
			require.ErrorIs(t, err, document.ErrNotFound)
			continue
		}

		names = append(names, name)
		require.NoError(t, err)
		require.Equal(t, *all[len(all)-1], got.GetContent())
		require.Equal(t, uint64(len(all)), got.GetVersion())
		m.etags[name] = got.GetEtag()
	}
	slices.Sort(names)
	var listed []string
	for _, d := range s.List("") {
		listed = append(listed, d.GetName())
	}
	require.Equal(t, names, listed)
}

func TestStateMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{texts: map[string][]*string{}, etags: map[string]string{}, leases: map[string]*modelLease{}, now: time.Hour}
		left, right := document.New(), document.New()
		term := uint64(1)
		watched, seen := map[string]string{}, map[string]uint64{} // state of a watcher that polls occasionally
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			now := m.now + time.Duration(rapid.IntRange(-3, 9).Draw(t, "elapsed"))*time.Second
			if rapid.IntRange(0, 5).Draw(t, "leader change") == 0 {
				term++
				m.now = now // no time elapses across a leader change
			}
			m.advance(now)
			request, want := m.step(t)
			command := encode(t, time.Unix(0, int64(m.now)), request)
			response, err := left.Apply(term, command)
			require.ErrorIs(t, err, want)

			_, again := right.Apply(term, command)
			require.Equal(t, err, again)

			switch r := response.(type) {
			case *samplingv1.DeleteDocumentResponse:
				if err == nil {
					versions, err := left.Versions(request.(*samplingv1.DeleteDocumentRequest).GetName())
					require.NoError(t, err)
					require.True(t, versions[0].GetDeleted())
					m.etags[versions[0].GetName()] = versions[0].GetEtag()
				}
			case *samplingv1.AcquireLeaseResponse:
				if err == nil {
					l := m.leases[r.GetLease().GetName()]
					require.Equal(t, l.token, r.GetLease().GetToken())
					require.Equal(t, l.remaining, r.GetLease().GetExpireTime().AsTime().Sub(time.Unix(0, int64(m.now))))
				}
			case *samplingv1.ListLeasesResponse:
				var names []string
				for _, l := range r.GetLeases() {
					names = append(names, l.GetName())
				}
				require.Equal(t, slices.Sorted(maps.Keys(m.leases)), names)
			}
			m.check(t, left)
			if rapid.Bool().Draw(t, "poll") {
				for _, d := range left.Changes("", seen) {
					if watched[d.GetName()] = d.GetContent(); d.GetDeleted() {
						delete(watched, d.GetName())
					}
				}

				for name := range m.texts {
					text, known := watched[name]
					require.Equal(t, m.exists(name), known)
					if known {
						require.Equal(t, *m.texts[name][len(m.texts[name])-1], text)
					}
				}
				require.Empty(t, left.Changes("", seen))
			}

			bytesLeft := snapshot(t, left)
			require.Equal(t, bytesLeft, snapshot(t, right))
			if rapid.Bool().Draw(t, "restore") {
				right, err = document.Restore(bufio.NewReader(bytes.NewReader(bytesLeft)))
				require.NoError(t, err)
			}
		}
	})
}

func encode(t require.TestingT, now time.Time, request proto.Message) []byte {
	command, err := document.Encode(now, request)
	require.NoError(t, err)
	return command
}

func snapshot(t require.TestingT, s *document.State) []byte {
	var out bytes.Buffer
	require.NoError(t, s.Save(&out))
	return out.Bytes()
}

func FuzzCommand(f *testing.F) {
	for _, r := range []proto.Message{
		&samplingv1.UpdateDocumentRequest{Name: "a", Content: "x"},
		&samplingv1.DeleteDocumentRequest{Name: "a", Etag: "1-8cdc1683"},
		&samplingv1.RollbackDocumentRequest{Name: "a", Version: 1, Etag: "1-8cdc1683"},
		&samplingv1.AcquireLeaseRequest{Name: "a", Holder: "b", Ttl: durationpb.New(time.Second)},
		&samplingv1.ReleaseLeaseRequest{Name: "a", Holder: "b"}, &samplingv1.ListLeasesRequest{}, &samplingv1.GetDocumentRequest{},
	} {
		f.Add(encode(f, time.Unix(1, 0), r))
	}
	f.Fuzz(func(t *testing.T, command []byte) {
		s := document.New()
		_, err := s.Apply(1, encode(t, time.Unix(1, 0), &samplingv1.UpdateDocumentRequest{Name: "a", Content: "x"}))
		require.NoError(t, err)
		before := snapshot(t, s)
		_, err = s.Apply(1, command)
		after := snapshot(t, s)
		rejectedWith := func(target error) bool { return errors.Is(err, target) }
		switch {
		case err == nil:
			require.True(t, document.IsCommand(command))
		case !slices.ContainsFunc([]error{document.ErrStale, document.ErrNotFound, document.ErrHeld, document.ErrFull, document.ErrRequired}, rejectedWith):
			require.Equal(t, before, after)
		}

		restored, err := document.Restore(bufio.NewReader(bytes.NewReader(after)))
		require.NoError(t, err)
		require.Equal(t, after, snapshot(t, restored))
	})
}

func TestRejectsCorruptSnapshot(t *testing.T) {
	s := document.New()
	for _, r := range []proto.Message{
		&samplingv1.UpdateDocumentRequest{Name: "a", Content: "text"}, &samplingv1.AcquireLeaseRequest{Name: "a", Holder: "b", Ttl: durationpb.New(time.Minute)},
	} {
		_, err := s.Apply(1, encode(t, time.Unix(1, 0), r))
		require.NoError(t, err)
	}

	encoded := snapshot(t, s)
	for i := range encoded {
		corrupted := bytes.Clone(encoded)
		corrupted[i] ^= 1
		_, err := document.Restore(bufio.NewReader(bytes.NewReader(corrupted)))
		require.Error(t, err, "byte %d", i)
		_, err = document.Restore(bufio.NewReader(bytes.NewReader(encoded[:i])))
		require.Error(t, err, "%d bytes", i)
	}

	in := bufio.NewReader(io.MultiReader(bytes.NewReader(encoded), bytes.NewReader([]byte("rest"))))
	_, err := document.Restore(in)
	require.NoError(t, err)
	rest, err := io.ReadAll(in)
	require.NoError(t, err)
	require.Equal(t, "rest", string(rest))
}

func TestEvictionPreservesCurrentVersions(t *testing.T) {
	s, text := document.New(), string(bytes.Repeat([]byte("x"), document.MaxContentBytes))
	put := func(name, content string) error {
		etag := ""
		if d, err := s.Get(name, 0); err == nil {
			etag = d.GetEtag()
		}

		_, err := s.Apply(1, encode(t, time.Unix(1, 0), &samplingv1.UpdateDocumentRequest{Name: name, Content: content, Etag: etag}))
		return err
	}
	for range 60 {
		require.NoError(t, put("old", text))
	}

	versions, err := s.Versions("old")
	require.NoError(t, err)
	require.Len(t, versions, 50)

	for i := range 62 {
		require.NoError(t, put(fmt.Sprintf("big-%d", i), text))
	}

	versions, err = s.Versions("old")
	require.NoError(t, err)
	require.Len(t, versions, 1)
	require.ErrorIs(t, put("one-more", text), document.ErrFull)
	require.NoError(t, put("old", "short"))
	require.NoError(t, put("one-more", text))

	for i := len(s.List("")); i < 1000; i++ {
		require.NoError(t, put(fmt.Sprintf("small-%d", i), ""))
	}

	err = put("another", "")
	require.ErrorIs(t, err, document.ErrFull)
	require.ErrorContains(t, err, "limit is 1000 documents")
	d, err := s.Get("old", 0)
	require.NoError(t, err)
	_, err = s.Apply(1, encode(t, time.Unix(1, 0), &samplingv1.DeleteDocumentRequest{Name: "old", Etag: d.GetEtag()}))
	require.NoError(t, err)
	require.NoError(t, put("another", ""))

	_, err = s.Versions("old")
	require.ErrorIs(t, err, document.ErrNotFound)
}

func TestValidateListsAllViolations(t *testing.T) {
	long := string(bytes.Repeat([]byte("x"), 257))
	for _, c := range []struct {
		request proto.Message
		want    []document.Violation
	}{
		{&samplingv1.UpdateDocumentRequest{Name: "a/b", Author: long, Comment: long, Content: string(make([]byte, 1<<20+1))}, []document.Violation{
			{"name", `invalid character '/' at offset 1; use a-z, 0-9, '-', '_' or '.'`},
			{"content", "must be 0 to 1048576 bytes, got 1048577"},
			{"author", "must be 0 to 256 bytes, got 257"},
			{"comment", "must be 0 to 256 bytes, got 257"},
		}},
		{&samplingv1.DeleteDocumentRequest{}, []document.Violation{
			{"name", "must be 1 to 128 bytes, got 0"}, {"etag", "is required; use the etag of the current version"},
		}},
		{&samplingv1.RollbackDocumentRequest{Name: "a", Etag: "x"}, []document.Violation{{"version", "is required"}}},
		{&samplingv1.AcquireLeaseRequest{Name: "a", Ttl: durationpb.New(25 * time.Hour)}, []document.Violation{
			{"holder", "must be 1 to 256 bytes, got 0"}, {"ttl", "must be between 1s and 24h0m0s, got 25h0m0s"},
		}},
		{&samplingv1.ReleaseLeaseRequest{Name: long, Holder: "b"}, []document.Violation{{"name", "must be 1 to 256 bytes, got 257"}}},
		{&samplingv1.ListLeasesRequest{}, nil},
	} {
		require.Equal(t, c.want, document.Validate(c.request))
		if len(c.want) > 0 {
			_, err := document.New().Apply(1, encode(t, time.Unix(1, 0), c.request))
			require.Equal(t, errors.New(c.want[0].Path+": "+c.want[0].Text).Error(), err.Error())
		}
	}
}

func TestSourceCountsTowardSizeLimit(t *testing.T) {
	s := document.New()
	text := string(bytes.Repeat([]byte("x"), document.MaxContentBytes))
	etag := ""

	for range 40 {
		_, err := s.Apply(1, encode(t, time.Unix(1, 0), &samplingv1.UpdateDocumentRequest{Name: "big", Content: text, Source: text, Etag: etag}))
		require.NoError(t, err)

		d, err := s.Get("big", 0)
		require.NoError(t, err)

		etag = d.GetEtag()
	}

	versions, err := s.Versions("big")
	require.NoError(t, err)
	require.Len(t, versions, 31, "64 MiB hold 31 versions of 2 MiB and their metadata")
}
