package objectdiff

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Operation is an operation of a JSON Patch (RFC 6902).
type Operation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value,omitempty"`
}

// Patch returns a JSON Patch that turns the decoded JSON object from into to. The patch tests each value that it
// replaces or removes, and the name of each list item that it changes. It therefore fails if these were edited since.
//
// isHidden reports whether a string is not the real value. Patch neither tests nor writes a value that contains such a
// string, and returns the paths that it does not write, as Diff names them.
func Patch(from, to map[string]any, isHidden func(string) bool) (patch []Operation, omitted []string) {
	p := &patcher{isHidden: isHidden}
	p.object(location{}, from, to)

	return p.patch, p.omitted
}

// Writes reports whether a patch does more than test values.
func Writes(patch []Operation) bool {
	return slices.ContainsFunc(patch, func(o Operation) bool { return o.Op != "test" })
}

// location is a place in an object, as a JSON Pointer and as a path of Diff.
type location struct{ pointer, path string }

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

func (l location) member(key string) location {
	return location{pointer: l.pointer + "/" + pointerEscapes.Replace(key), path: strings.TrimPrefix(l.path+"."+key, ".")}
}

func (l location) item(index int, key string) location {
	return location{pointer: l.pointer + "/" + strconv.Itoa(index), path: l.path + "[" + key + "]"}
}

type patcher struct {
	isHidden func(string) bool
	patch    []Operation
	omitted  []string
}

func (p *patcher) value(at location, from, to any) {
	if reflect.DeepEqual(from, to) {
		return
	}

	fromObject, wasObject := from.(map[string]any)
	toObject, isObject := to.(map[string]any)
	fromList, wasList := from.([]any)
	toList, isList := to.([]any)

	switch {
	case wasObject && isObject:
		p.object(at, fromObject, toObject)
	case wasList && isList && hasSameOrder(fromList, toList):
		p.list(at, fromList, toList)
	case p.hasHidden(to):
		p.omitted = append(p.omitted, at.path)
	default:
		p.test(at, from)
		p.patch = append(p.patch, Operation{Op: "replace", Path: at.pointer, Value: to})
	}
}

func (p *patcher) object(at location, from, to map[string]any) {
	for _, key := range slices.Sorted(maps.Keys(from)) {
		switch {
		case from[key] == nil:
		case to[key] == nil && at.path == "metadata": // the real object can have further labels and annotations
			p.value(at.member(key), from[key], map[string]any{})
		case to[key] == nil:
			p.remove(at.member(key), from[key])
		default:
			p.value(at.member(key), from[key], to[key])
		}
	}

	for _, key := range slices.Sorted(maps.Keys(to)) {
		if from[key] == nil && to[key] != nil {
			p.add(at.member(key), to[key])
		}
	}
}

func hasSameOrder(from, to []any) bool {
	fromKeys, toKeys := itemKeys(from), itemKeys(to)
	return slices.Equal(common(fromKeys, toKeys), common(toKeys, fromKeys))
}

// list changes and removes items from the last to the first, which keeps their indexes valid, and then inserts the others.
func (p *patcher) list(at location, from, to []any) {
	fromKeys, toKeys := itemKeys(from), itemKeys(to)

	for i, key := range slices.Backward(fromKeys) {
		switch j := slices.Index(toKeys, key); {
		case j < 0:
			p.remove(at.item(i, key), from[i])
		case !reflect.DeepEqual(from[i], to[j]):
			p.testName(at.item(i, key), from[i])
			p.value(at.item(i, key), from[i], to[j])
		}
	}

	index := 0
	for j, key := range toKeys {
		if slices.Contains(fromKeys, key) || p.add(at.item(index, key), to[j]) {
			index++
		}
	}
}

// add reports whether the patch writes the value.
func (p *patcher) add(at location, value any) bool {
	if p.hasHidden(value) {
		p.omitted = append(p.omitted, at.path)
		return false
	}

	p.patch = append(p.patch, Operation{Op: "add", Path: at.pointer, Value: value})
	return true
}

func (p *patcher) remove(at location, value any) {
	p.test(at, value)
	p.patch = append(p.patch, Operation{Op: "remove", Path: at.pointer})
}

func (p *patcher) test(at location, value any) {
	if p.hasHidden(value) {
		p.testName(at, value)
		return
	}

	p.patch = append(p.patch, Operation{Op: "test", Path: at.pointer, Value: value})
}

func (p *patcher) testName(at location, item any) {
	object, _ := item.(map[string]any)

	if name, hasName := object["name"].(string); hasName && !p.isHidden(name) {
		p.patch = append(p.patch, Operation{Op: "test", Path: at.member("name").pointer, Value: name})
	}
}

func (p *patcher) hasHidden(value any) (found bool) {
	walk("", value, func(_ string, leaf any) {
		text, isText := leaf.(string)
		found = found || isText && p.isHidden(text)
	})
	return found
}
