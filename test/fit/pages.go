package main

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/test/eval/rca/grade"
)

// firstPages returns the rows of a recording that has been replayed.
func (r recording) firstPages(pagesDir string) ([]page, error) {
	dir := r.dir(pagesDir)
	if r.object != "" {
		return r.pageOfEdit(dir)
	}

	var (
		truth  grade.Truth
		output struct{ Incidents []grade.Incident }
	)

	if err := readJSON(filepath.Join(dir, truthFile), &truth); err != nil {
		return nil, err
	}
	if err := readJSON(filepath.Join(dir, incidentsFile), &output); err != nil {
		return nil, err
	}

	var (
		pages  []page
		listed []grade.Notification
	)

	for _, first := range truth.MatchPages(output.Incidents).First {
		if first.Page == nil || slices.Contains(listed, *first.Page) {
			continue
		}

		listed = append(listed, *first.Page)

		b, err := readBundle(filepath.Join(dir, bundleName(first.Page.Time, first.Page.IncidentID)))
		if err != nil {
			return nil, err
		}

		// Of two simultaneous faults, either is a right cause.
		accepts := func(id string) bool { return truth.Accepts(first.Fault, entity.ServiceName(entity.Identified(id))) }
		pages = append(pages, r.newPage(first.Fault.Name, b, accepts))
	}

	return pages, nil
}

// bundleName returns the name of the file that --diagnosis-pages-dir gives a page.
func bundleName(at time.Time, incidentID string) string {
	return fmt.Sprintf("%d-%s.bundle", at.UnixMilli(), incidentID)
}

// pageOfEdit returns the row of a recording whose label is a Kubernetes object. The cause is the entity of the edit of that object.
// It returns no row if that entity is no candidate, because package change then finds the object through another entity.
func (r recording) pageOfEdit(dir string) ([]page, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.bundle"))
	if err != nil || len(paths) == 0 {
		return nil, err
	}

	b, err := readBundle(paths[0])
	if err != nil {
		return nil, err
	}

	isEdited := map[string]bool{}

	for _, e := range b.Scene.Edits {
		if strings.HasPrefix(e.Object.Kind+"/"+e.Object.Name, r.object) {
			isEdited[e.Entity] = true
		}
	}

	p := r.newPage(r.name, b, func(id string) bool { return isEdited[id] })
	if len(p.Truth) == 0 {
		return nil, nil
	}

	return []page{p}, nil
}

// newPage computes the features of the facts in a bundle.
func (r recording) newPage(fault string, b *bundle, accepts func(id string) bool) page {
	p := page{Application: r.application, Fault: fault, WithoutTraces: r.withoutTraces, Truth: []string{}}
	if b.Arguments == nil {
		return p
	}

	facts := explain.Explain(b.Arguments.Story, &b.Arguments.Comparison, b.Scene, cause.Model{}).Facts
	p.Candidates = rounded(cause.Scores(facts, cause.Model{}))

	for _, id := range slices.Sorted(maps.Keys(p.Candidates)) {
		if accepts(id) {
			p.Truth = append(p.Truth, id)
		}
	}

	// No recording has the corrections of users. By default, a correction ties the first notable fact to the cause.
	for _, f := range facts.Facts {
		if f.Key != "" && !f.IsMinor && len(p.Truth) > 0 {
			correction := cause.Example{Entity: p.Truth[0], Keys: []string{f.Key}}
			p.Corrected = rounded(cause.Scores(facts, cause.Model{Examples: []cause.Example{correction}}))

			break
		}
	}

	return p
}
