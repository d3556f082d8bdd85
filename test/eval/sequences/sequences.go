// Package sequences compares PrefixSpan with reference files made by exhaustive enumeration.
package sequences

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/triflow/triflow/pkg/logmining/prefixspan"
)

const header = `## Log sequences

Patterns found by PrefixSpan / by exhaustive enumeration. "Equal" compares items and supports.

| File | Sequences | Frequent patterns | Closed patterns |
|---|---|---|---|
`

// item is the JSON text of a number or string.
type item string

func (i *item) UnmarshalJSON(text []byte) error {
	*i = item(text)
	return nil
}

type reference struct {
	MinSupport int `json:"min_support"`
	MaxLength  int `json:"max_len"`
	Sequences  [][]item
	Frequent   []struct {
		Pattern []item
		Support int
		Closed  *bool `json:"closed_within_max_len"`
	}
}

// Run returns a Markdown section for the files in dataDir/logs/sequences, or "" if there are none.
func Run(ctx context.Context, dataDir, _ string) (markdown string, err error) {
	paths, err := filepath.Glob(filepath.Join(dataDir, "logs", "sequences", "*.json.gz"))
	if err != nil || len(paths) == 0 {
		return "", err
	}

	markdown = header
	for _, path := range paths {
		ref, err := read(path)
		if err != nil {
			return "", fmt.Errorf("read %s: %w", path, err)
		}

		markdown += fmt.Sprintf("| %s | %d |", strings.TrimSuffix(filepath.Base(path), ".json.gz"), len(ref.Sequences))
		for _, closed := range []bool{false, true} {
			cell, err := ref.compare(ctx, prefixspan.Options{MinSupport: ref.MinSupport, MaxLength: ref.MaxLength, Closed: closed})
			if err != nil {
				return "", fmt.Errorf("mine %s: %w", path, err)
			}

			markdown += " " + cell + " |"
		}

		markdown += "\n"
	}
	return markdown, nil
}

func read(path string) (ref reference, err error) {
	f, err := os.Open(path)
	if err != nil {
		return ref, err
	}
	defer f.Close()

	r, err := gzip.NewReader(f)
	if err == nil {
		err = json.NewDecoder(r).Decode(&ref)
	}
	return ref, err
}

func (ref reference) compare(ctx context.Context, o prefixspan.Options) (string, error) {
	got, want := map[string]int{}, map[string]int{}
	for _, p := range ref.Frequent {
		if o.Closed && p.Closed == nil {
			return "no reference", nil
		}
		if !o.Closed || *p.Closed {
			want[fmt.Sprint(p.Pattern)] = p.Support
		}
	}

	result, err := prefixspan.Mine(ctx, ref.Sequences, o)
	if err != nil {
		return "", err
	}

	for _, p := range result.Patterns {
		got[fmt.Sprint(p.Items)] = p.Support
	}

	verdict := "**different**"
	if maps.Equal(got, want) && len(result.Patterns) == len(want) {
		verdict = "equal"
	}
	return fmt.Sprintf("%d / %d, %s", len(result.Patterns), len(want), verdict), nil
}
