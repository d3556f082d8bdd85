package object

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"
	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/security/redact"
)

func (o *Object) decodeConfigMap(d *document) {
	o.Keys = slices.AppendSeq(slices.Collect(maps.Keys(d.Data)), maps.Keys(d.BinaryData))

	var owned struct {
		Data map[string]struct{} `json:"f:data"`
	}
	_ = json.Unmarshal(o.LastWrite().Fields, &owned) // an object without managers has no such keys

	for key, value := range d.Data {
		if _, ok := owned.Data["f:"+key]; ok {
			o.LastKeys = append(o.LastKeys, key)
		}

		// Masking all files of a cluster would take minutes, so that waits for an edit.
		if text, _ := value.(string); strings.Contains(text, "\n") {
			if o.files == nil {
				o.files = map[string][]byte{}
			}

			o.files[key] = slices.Clone(s2.Encode(nil, []byte(text)))
		}
	}

	slices.Sort(o.LastKeys)
}

// LineChanges returns the changed lines of the file at a path of two ConfigMaps, such as "data.app.yaml". Each file is
// masked as a whole, because only other lines may show that one is a credential. It returns nil unless both
// ConfigMaps have that file.
func LineChanges(before, after *Object, path string) (changes []kube.FieldChange) {
	key, isData := strings.CutPrefix(path, "data.")
	if !isData || before == nil || after == nil || before.files[key] == nil || after.files[key] == nil {
		return nil
	}

	old, updated := before.file(key), after.file(key)

	for _, h := range hunks(old, updated) {
		f := kube.FieldChange{Path: path, Line: h.inserted.from + 1}

		var wasRedacted, isRedacted bool
		f.Before, wasRedacted = old.excerpt(h.removed)
		f.After, isRedacted = updated.excerpt(h.inserted)
		f.Redacted = wasRedacted || isRedacted
		changes = append(changes, f)
	}
	return changes
}

// hunk replaces some lines of an old file by some of a new one.
type hunk struct{ removed, inserted span }

// hunks returns the differences between two files, in order and without overlaps.
func hunks(old, updated file) (all []hunk) {
	// offset is the position in the old text of its line oldLine. added is the number of lines that earlier hunks add.
	var offset, oldLine, added int

	for _, edit := range udiff.Lines(old.text, updated.text) {
		oldLine += countLines(old.text[offset:edit.Start])
		offset = edit.Start

		h := hunk{
			removed:  span{from: oldLine, to: oldLine + countLines(old.text[edit.Start:edit.End])},
			inserted: span{from: oldLine + added, to: oldLine + added + countLines(edit.New)},
		}
		added += h.inserted.length() - h.removed.length()

		// An adjacent line lets a revert verify the position of a deletion.
		switch {
		case h.inserted.length() > 0:
		case h.inserted.to < len(updated.lines):
			h.removed.to++
			h.inserted.to++
		case h.inserted.from > 0:
			h.removed.from--
			h.inserted.from--
		}

		if last := len(all) - 1; last >= 0 && h.inserted.from < all[last].inserted.to {
			all[last].removed.to = h.removed.to
			all[last].inserted.to = h.inserted.to
			continue
		}

		all = append(all, h)
	}
	return all
}

// span is a range of lines, counted from 0, without its end.
type span struct{ from, to int }

func (s span) length() int { return s.to - s.from }

func countLines(text string) (n int) {
	for range strings.Lines(text) {
		n++
	}
	return n
}

// file is a value of a ConfigMap. masked has an element for each of its lines.
type file struct {
	text          string
	lines, masked []string
}

func (o *Object) file(key string) file {
	data, _ := s2.Decode(nil, o.files[key]) // this package has encoded it

	f := file{text: string(data)}
	f.lines = slices.Collect(strings.Lines(f.text))
	f.masked = slices.Collect(strings.Lines(redact.Value(key, f.text)))

	if len(f.masked) == len(f.lines) {
		return f
	}

	// A mask has replaced several lines. A line is safe only if none of its occurrences was among them.
	lost := map[string]int{}
	for _, line := range f.lines {
		lost[line]++
	}

	for _, line := range f.masked {
		lost[line]--
	}

	f.masked = slices.Clone(f.lines)
	for i, line := range f.lines {
		if lost[line] > 0 {
			f.masked[i] = kube.Mask + "\n"
		}
	}
	return f
}

// excerpt returns some masked lines, and whether they differ from the original ones.
func (f file) excerpt(s span) (text string, redacted bool) {
	text = truncate.Valid(strings.Join(f.masked[s.from:s.to], ""), kube.MaxValueBytes)
	return text, text != strings.Join(f.lines[s.from:s.to], "")
}
