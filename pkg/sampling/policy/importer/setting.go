package importer

import (
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// setting is a possibly absent node of a configuration file. It tracks which values have been read.
type setting struct {
	path string
	node *yaml.Node
	read map[*yaml.Node]bool
}

func parse(b []byte) (setting, error) {
	var plain any // decoding rejects recursive and excessive aliases
	if err := yaml.Unmarshal(b, &plain); err != nil {
		return setting{}, err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(b, &doc); err != nil {
		return setting{}, err
	}
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return setting{}, fmt.Errorf("top level must be a mapping")
	}
	return setting{node: doc.Content[0], read: map[*yaml.Node]bool{}}, nil
}

func (s setting) exists() bool { return s.node != nil }

func (s setting) line() int {
	if s.node == nil {
		return 0
	}
	return s.node.Line
}

// at returns a child setting, resolving aliases.
func (s setting) at(path string, node *yaml.Node) setting {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return setting{strings.TrimPrefix(s.path+path, "."), node, s.read}
}

// each calls f for every entry of a mapping.
func (s setting) each(f func(key string, child setting)) {
	if s.node == nil || s.node.Kind != yaml.MappingNode {
		return
	}
	for i := 0; i+1 < len(s.node.Content); i += 2 {
		key := s.node.Content[i].Value
		child := s.at("."+key, s.node.Content[i+1])
		if key == "<<" && child.node.Kind == yaml.MappingNode {
			child.path = s.path
			child.each(f)
			continue
		}
		f(key, child)
	}
}

// get returns the entry for the first of names that is present, ignoring case.
func (s setting) get(names ...string) setting {
	var found setting
	for _, name := range names {
		s.each(func(key string, child setting) {
			if strings.EqualFold(key, name) && !found.exists() {
				found = child
			}
		})
	}
	if !found.exists() {
		return setting{path: strings.TrimPrefix(s.path+"."+names[0], "."), read: s.read}
	}
	return found
}

// list returns the elements of a sequence. Any other value is a single element.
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

// text returns a scalar value, or "".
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

// number returns a numeric value, or 0.
func (s setting) number() float64 {
	f, err := strconv.ParseFloat(s.text(), 64)
	if err != nil {
		return 0
	}
	return f
}

func (s setting) isTrue() bool {
	b, err := strconv.ParseBool(s.text())
	return err == nil && b
}

// skip marks s and its descendants as read.
func (s setting) skip() {
	s.unread(func(child setting) { s.read[child.node] = true })
}

// unread calls f for every scalar that has not been read.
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
		s.each(func(_ string, child setting) { child.unread(f) })
	}
}
