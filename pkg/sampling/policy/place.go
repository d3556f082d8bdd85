package policy

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Line gives the line of a text, from 1, on which the field at the path of a fault begins, or the innermost field round it that
// is there. 0: the text cannot be read.
func Line(b []byte, path string) int {
	var root yaml.Node
	if yaml.Unmarshal(b, &root) != nil || len(root.Content) == 0 {
		return 0
	}
	n, line := root.Content[0], root.Content[0].Line
	for path != "" {
		i := 0
		children := below(n)
		for ; i < len(children); i++ {
			if rest, is := strings.CutPrefix(plain(path), children[i].name); is && (rest == "" || strings.ContainsAny(rest[:1], ".[")) {
				path = strings.TrimPrefix(rest, ".")
				break
			}
		}
		if i == len(children) {
			break
		}
		n, line = children[i].value, children[i].begin.Line
	}
	return line
}

// child is a field or an item, with where it begins.
type child struct {
	name         string // as plain gives it; "[0]" for an item
	begin, value *yaml.Node
}

// below lists what is directly in a node. References are not followed.
func below(n *yaml.Node) []child {
	var out []child
	for i, c := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode:
			out = append(out, child{fmt.Sprintf("[%d]", i), c, c})
		case i%2 == 1:
			out = append(out, child{plain(n.Content[i-1].Value), n.Content[i-1], c})
		}
	}
	return out
}

// plain makes the two ways to write the name of a field the same: span_count and spanCount.
func plain(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

// whereInLine is how protojson begins an error; it may put one of several spaces before.
var whereInLine = regexp.MustCompile(`^proto:.*?\(line 1:(\d+)\): `)

// inText makes an error on the JSON of a text, which is one line, one that names the line of the text.
func inText(b, json []byte, err error) error {
	found := whereInLine.FindStringSubmatch(err.Error())
	var root yaml.Node
	if found == nil || yaml.Unmarshal(json, &root) != nil || len(root.Content) == 0 {
		return err
	}
	column, _ := strconv.Atoi(found[1])
	path, n := "", root.Content[0]
	for n != nil {
		var next *yaml.Node
		name := ""
		for _, c := range below(n) {
			if c.begin.Column <= column {
				next, name = c.value, c.name
			}
		}
		n, path = next, strings.Trim(path+"."+name, ".")
	}
	return fmt.Errorf("line %d: %s", Line(b, path), err.Error()[len(found[0]):])
}
