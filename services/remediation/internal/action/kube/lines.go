package kube

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	watched "github.com/triflow/triflow/pkg/kube"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// revertLines returns the file at a path of a ConfigMap without the changes of lines in an edit. It fails unless the file has
// the reported lines.
func revertLines(o *liveObject, e *diagnosisv1.Change, path string) (string, error) {
	changes := filter(e.GetFields(), func(f *diagnosisv1.FieldChange) bool { return f.GetPath() == path })

	mayBeIncomplete := len(changes) == 0 || len(e.GetFields()) >= watched.MaxFields
	if mayBeIncomplete || slices.ContainsFunc(changes, func(f *diagnosisv1.FieldChange) bool { return f.GetRedacted() || f.GetLine() <= 0 }) {
		return "", refuseMasked(o.ref(), path)
	}

	slices.SortFunc(changes, func(a, b *diagnosisv1.FieldChange) int { return cmp.Compare(a.GetLine(), b.GetLine()) })

	var (
		file     = text(o.raw, "data", strings.TrimPrefix(path, dataPath))
		reverted strings.Builder
		end      int
	)

	for _, f := range changes {
		offset, found := findLines(file, int(f.GetLine()), f.GetAfter())
		if !found || offset < end {
			return "", refused("line %d of %s in %s does not have the text that the edit reports; it may have been changed again", f.GetLine(), path, o.ref())
		}

		reverted.WriteString(file[end:offset])
		reverted.WriteString(f.GetBefore())

		end = offset + len(f.GetAfter())
	}

	reverted.WriteString(file[end:])
	return reverted.String(), nil
}

// findLines returns the offset of a line of a file, and whether the whole lines from there on begin with text. An
// empty text matches only an empty file.
func findLines(file string, line int, text string) (offset int, found bool) {
	if text == "" {
		return 0, file == ""
	}

	rest := file
	for range line - 1 {
		if _, rest, found = strings.Cut(rest, "\n"); !found {
			return 0, false
		}
	}

	return len(file) - len(rest), rest == text || strings.HasSuffix(text, "\n") && strings.HasPrefix(rest, text)
}

func isFile(value string) bool { return strings.Contains(value, "\n") }

// byLine replaces the change of a masked file by the changes of its lines. It keeps a change that they would not show.
func byLine(c *remediationv1.FieldChange) (changes []*remediationv1.FieldChange) {
	before, after := c.GetBefore(), c.GetAfter()

	if !strings.HasPrefix(c.GetPath(), dataPath) || !isFile(before) || !isFile(after) || before == after {
		return []*remediationv1.FieldChange{c}
	}

	for _, hunk := range udiff.Lines(before, after) {
		line := strings.Count(before[:hunk.Start], "\n") + 1
		removed := before[hunk.Start:hunk.End]

		changes = append(changes, &remediationv1.FieldChange{
			Path: fmt.Sprintf("%s line %d", c.GetPath(), line), Before: removed, After: hunk.New, Redacted: new(strings.Contains(removed+hunk.New, watched.Mask)),
		})
	}
	return changes
}
