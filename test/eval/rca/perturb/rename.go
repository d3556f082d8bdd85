package perturb

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// namePattern separates the part of a name that an operator chooses from the parts that are facts:
// the system of a dependency, the description of an unidentified one, and a port.
var namePattern = regexp.MustCompile(`(?s)^(unidentified .*dependency of |[^@]*@)?(.*?)(:\d+)?$`)

// mapName applies f to the chosen part of the name in an ID. An IP address has no such part.
func mapName(id string, f func(string) string) string {
	service := entity.ParseService(id)
	parts := namePattern.FindStringSubmatch(service.Name)
	if !strings.ContainsFunc(parts[2], unicode.IsLetter) {
		return id
	}

	service.Name = parts[1] + f(parts[2]) + parts[3]
	return service.ID()
}

// newName returns a name that sorts in the opposite order and suggests an arbitrary role.
func newName(name string) string {
	roles := []string{"db", "gateway", "cache", "frontend", "queue", "worker"}
	return mirror(name) + "-" + roles[seeded(name).IntN(len(roles))]
}

func originalID(id string) string {
	return mapName(id, func(name string) string {
		if i := strings.LastIndexByte(name, '-'); i >= 0 {
			return mirror(name[:i])
		}
		return name
	})
}

// mirror reverses the alphabet and the digits. It is its own inverse.
func mirror(name string) string {
	return strings.Map(func(r rune) rune {
		for _, span := range [][2]rune{{'a', 'z'}, {'A', 'Z'}, {'0', '9'}} {
			if r >= span[0] && r <= span[1] {
				return span[0] + span[1] - r
			}
		}
		return r
	}, name)
}

// renamer renames IDs, and then the mentions of those IDs in texts.
type renamer struct {
	ids, texts map[string]string // results by argument
	names      map[string]string // new names by old name in lower case
	mention    *regexp.Regexp
}

// rename renames all entities, instances and hosts, and restores the order of a built snapshot.
func rename(s *evidence.Snapshot) *evidence.Snapshot {
	r := &renamer{ids: map[string]string{}, texts: map[string]string{}, names: map[string]string{}}
	entities := r.entities(s.Entities)
	r.compileMentions()
	out := mapSeries(s, r.series)
	out.Entities = entities
	sortSeries(out.Series)
	out.Edges = mapSlice(s.Edges, func(e evidence.Edge) evidence.Edge {
		return evidence.Edge{Caller: r.id(e.Caller), Callee: r.id(e.Callee), Async: e.Async}
	})
	slices.SortFunc(out.Edges, func(a, b evidence.Edge) int {
		return cmp.Or(cmp.Compare(a.Caller, b.Caller), cmp.Compare(a.Callee, b.Callee))
	})
	out.Traces = mapSlice(s.Traces, func(t evidence.Trace) evidence.Trace {
		t.Spans = mapSlice(t.Spans, r.span)
		return t
	})
	out.Entries = r.entries(s.Entries)
	out.Templates = mapSlice(s.Templates, r.template)
	out.Changes = mapSlice(s.Changes, r.change)
	out.Edits = mapSlice(s.Edits, r.edit)
	out.Problems = mapSlice(s.Problems, r.problem)
	for i := range out.Earlier {
		e := &out.Earlier[i]
		e.Entities = r.entities(e.Entities)
		sortSeries(e.Series)
	}
	return out
}

func sortSeries(series []evidence.Series) {
	slices.SortStableFunc(series, func(a, b evidence.Series) int {
		return slices.Compare(
			[]string{a.Entity, string(a.Source), a.Peer, a.Operation, a.Instance},
			[]string{b.Entity, string(b.Source), b.Peer, b.Operation, b.Instance})
	})
}

func (r *renamer) id(id string) string {
	if _, ok := r.ids[id]; !ok {
		r.ids[id] = mapName(id, func(name string) string {
			r.names[strings.ToLower(name)] = newName(name)
			return newName(name)
		})
	}
	return r.ids[id]
}

// compileMentions makes text replace the names that id has seen. The longest name takes precedence.
func (r *renamer) compileMentions() {
	names := mapSlice(slices.Collect(maps.Keys(r.names)), regexp.QuoteMeta)
	r.mention = regexp.MustCompile(`(?i)\b(?:` + strings.Join(names, "|") + `)\b`)
	r.mention.Longest()
}

func (r *renamer) text(text string) string {
	if _, ok := r.texts[text]; !ok {
		r.texts[text] = r.mention.ReplaceAllStringFunc(text, func(name string) string { return cmp.Or(r.names[strings.ToLower(name)], name) })
	}
	return r.texts[text]
}

func (r *renamer) entities(in []evidence.Entity) []evidence.Entity {
	out := mapSlice(in, func(e evidence.Entity) evidence.Entity {
		e.ID = r.id(e.ID)
		e.Instances = mapSlice(e.Instances, func(i evidence.Instance) evidence.Instance {
			i.ID = r.id(i.ID)
			i.Host = r.id(i.Host)
			return i
		})
		slices.SortFunc(e.Instances, func(a, b evidence.Instance) int { return cmp.Compare(a.ID, b.ID) })
		return e
	})
	slices.SortFunc(out, func(a, b evidence.Entity) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

func (r *renamer) entries(in []evidence.Entry) []evidence.Entry {
	out := slices.Clone(in)
	for i := range out {
		e := &out[i]
		e.Entity = r.id(e.Entity)
		e.Charges = mapSlice(e.Charges, r.charge)
		slices.SortStableFunc(e.Charges, func(a, b evidence.Charge) int { return cmp.Compare(a.Owner, b.Owner) })
	}

	slices.SortStableFunc(out, func(a, b evidence.Entry) int { return cmp.Compare(a.Entity, b.Entity) })
	return out
}

func (r *renamer) charge(c evidence.Charge) evidence.Charge {
	c.Owner = r.id(c.Owner)
	c.Client = r.id(c.Client)
	return c
}

func (r *renamer) series(s evidence.Series) evidence.Series {
	if s.Signal == "" {
		s = r.metric(s)
	}

	s.Entity = r.id(s.Entity)
	s.Instance = r.id(s.Instance)
	s.Peer = r.id(s.Peer)
	return s
}

// metric renames the service at the start of a metric name, and the labels that name the subject.
func (r *renamer) metric(s evidence.Series) evidence.Series {
	meaning := s.MetricMeaning()
	if meaning.Guessed() && meaning.Metric != s.Name {
		s.Name = entity.ServiceName(r.id(s.Entity)) + meaning.Metric
	}

	subject := slices.Collect(maps.Values(meaning.Subject))
	s.Attributes = maps.Clone(s.Attributes)
	for key, value := range s.Attributes {
		if slices.Contains(subject, value) {
			s.Attributes[key] = r.text(value)
		}
	}

	s.Meaning = nil
	return s
}

func (r *renamer) span(s evidence.Span) evidence.Span {
	s.Entity = r.id(s.Entity)
	s.Instance = r.id(s.Instance)
	s.Peer = r.id(s.Peer)
	s.Error = r.text(s.Error)
	return s
}

func (r *renamer) template(t evidence.Template) evidence.Template {
	t.Entity = r.id(t.Entity)
	t.Text = r.text(t.Text)
	t.Example = r.text(t.Example)
	return t
}

func (r *renamer) change(c evidence.Change) evidence.Change {
	c.Entity = r.id(c.Entity)
	c.Instance = r.id(c.Instance)
	c.Description = r.text(c.Description)
	return c
}

func (r *renamer) edit(e evidence.Edit) evidence.Edit {
	e.Entity = r.id(e.Entity)
	e.Object = r.object(e.Object)
	e.Workload = r.workload(e.Workload)
	e.Fields = mapSlice(e.Fields, func(f kube.FieldChange) kube.FieldChange {
		f.Before = r.text(f.Before)
		f.After = r.text(f.After)
		return f
	})
	return e
}

func (r *renamer) problem(p evidence.Problem) evidence.Problem {
	p.Entity = r.id(p.Entity)
	p.Object = r.object(p.Object)
	p.Workload = r.workload(p.Workload)
	p.Related = mapSlice(p.Related, r.object)
	p.Message = r.text(p.Message)
	return p
}

func (r *renamer) workload(w evidence.Workload) evidence.Workload {
	w.Target.Object = r.object(w.Target.Object)
	w.Target.Services = mapSlice(w.Target.Services, r.text)
	w.Dependencies = mapSlice(w.Dependencies, r.id)
	return w
}

func (r *renamer) object(o kube.Object) kube.Object {
	o.Name = r.text(o.Name)
	return o
}
