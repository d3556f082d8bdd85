package strictyaml

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/internal/textfile"
)

// goType matches the name of a Go struct at the end of an error of the decoder.
var goType = regexp.MustCompile(` (in|into) (type )?[*[\]]*(struct \{.*|\w+\.[a-z]\w*|\w+\.\w*Config)$`)

// Documents returns the root of each document that is not empty. text is UTF-8, or UTF-16 with a byte
// order mark. A syntax error begins with "line N: ".
func Documents(text []byte) ([]*yaml.Node, error) {
	text = textfile.Decode(text)
	if err := textfile.Validate(text); err != nil {
		return nil, err
	}

	roots, err := parseDocuments(text)
	if err != nil {
		return nil, explainSyntaxError(text, err)
	}
	return roots, nil
}

func parseDocuments(text []byte) (roots []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))

	for {
		var document yaml.Node

		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return roots, nil
		}
		if err != nil {
			return nil, err
		}

		if root := document.Content[0]; !IsNull(root) {
			roots = append(roots, root)
		}
	}
}

// Parse is like Documents for a file of one document, and returns an error for a second one. The root
// is nil if all documents are empty.
func Parse(text []byte) (root *yaml.Node, err error) {
	roots, err := Documents(text)

	switch {
	case err != nil, len(roots) == 0:
		return nil, err
	case len(roots) > 1:
		return nil, fmt.Errorf("line %d: must have only one YAML document; merge this one into the first", roots[1].Line)
	}
	return roots[0], nil
}

// Unmarshal is like Parse, and decodes the document into a pointer to a struct, which an empty file
// leaves unchanged. It rejects unknown fields at any depth, and applies RequireValues to nonEmptyFields.
func Unmarshal(text []byte, target any, nonEmptyFields ...string) error {
	root, err := Parse(text)
	if err != nil {
		return err
	}
	if err := RequireValues(root, nonEmptyFields...); err != nil {
		return err
	}

	// Only a decoder can reject the unknown fields of nested structs. The empty documents change nothing.
	decoder := yaml.NewDecoder(textfile.NewReader(bytes.NewReader(text)))
	decoder.KnownFields(true)

	for {
		err := decoder.Decode(target)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return withoutGoTypes(err)
		}
	}
}

func withoutGoTypes(err error) error {
	list, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return err
	}

	var errs []error
	for _, message := range list.Errors {
		errs = append(errs, errors.New(goType.ReplaceAllString(message, "")))
	}
	return errors.Join(errs...)
}
