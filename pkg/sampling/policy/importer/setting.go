package importer

import (
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// setting is a place in a configuration file, which may be empty. Reading from it notes what has been read.
type setting struct {
	path string
	node *yaml.Node
	read map[*yaml.Node]bool
}

func parse(b []byte) (setting, error) {
	var plain any // refuses aliases that hold themselves, or too many of them
	if err := yaml.Unmarshal(b, &plain); err != nil {
		return setting{}, err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(b, &doc); err != nil {
		return setting{}, err
	}
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return setting{}, fmt.Errorf("no settings by name")
	}
	return setting{node: doc.Content[0], read: map[*yaml.Node]bool{}}, nil
}

func (s setting) given() bool { return s.node != nil }

func (s setting) line() int {
	if s.node == nil {
		return 0
	}
	return s.node.Line
}

// at gives the place below, with aliases followed.
func (s setting) at(path string, node *yaml.Node) setting {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return setting{strings.TrimPrefix(s.path+path, "."), node, s.read}
}

// each calls f with what is in a map.
func (s setting) each(f func(key string, below setting)) {
	if s.node == nil || s.node.Kind != yaml.MappingNode {
		return
	}
	for i := 0; i+1 < len(s.node.Content); i += 2 {
		key := s.node.Content[i].Value
		below := s.at("."+key, s.node.Content[i+1])
		if key == "<<" && below.node.Kind == yaml.MappingNode {
			below.path = s.path
			below.each(f)
			continue
		}
		f(key, below)
	}
}

// get gives what is under the first of the names that is there. Capitals do not count.
func (s setting) get(names ...string) setting {
	var found setting
	for _, name := range names {
		s.each(func(key string, below setting) {
			if strings.EqualFold(key, name) && !found.given() {
				found = below
			}
		})
	}
	if !found.given() {
		return setting{path: strings.TrimPrefix(s.path+"."+names[0], "."), read: s.read}
	}
	return found
}

// list gives the items of a list; something else is a list of one.
func (s setting) list() []setting {
	if s.node == nil {
		return nil
	}
	if s.node.Kind != yaml.SequenceNode {
		return []setting{s}
	}
	items := make([]setting, len(s.node.Content))
	for i, n := range s.node.Content {
		items[i] = s.at(fmt.Sprintf("[%d]", i), n)
	}
	return items
}

// text reads a plain value; empty without one.
func (s setting) text() string {
	if s.node == nil || s.node.Kind != yaml.ScalarNode {
		return ""
	}
	s.read[s.node] = true
	return s.node.Value
}

func (s setting) texts() []string {
	var list []string
	for _, item := range s.list() {
		list = append(list, item.text())
	}
	return list
}

// number reads a number; 0 without one.
func (s setting) number() float64 {
	f, err := strconv.ParseFloat(s.text(), 64)
	if err != nil {
		return 0
	}
	return f
}

func (s setting) yes() bool {
	b, err := strconv.ParseBool(s.text())
	return err == nil && b
}

// skip counts all in it as read.
func (s setting) skip() {
	s.unread(func(below setting) { s.read[below.node] = true })
}

// unread calls f with each plain value that was not read.
func (s setting) unread(f func(setting)) {
	if s.node == nil {
		return
	}
	switch s.node.Kind {
	case yaml.ScalarNode:
		if !s.read[s.node] {
			f(s)
		}
	case yaml.SequenceNode:
		for _, item := range s.list() {
			item.unread(f)
		}
	case yaml.MappingNode:
		s.each(func(_ string, below setting) { below.unread(f) })
	}
}
