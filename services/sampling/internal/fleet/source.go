package fleet

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/open-telemetry/opamp-go/protobufs"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// Prefix is the name prefix of agent configuration documents.
	Prefix = "agent."

	selectorPrefix = "# agents:"
	serviceName    = "service.name"
)

// source is a parsed agent configuration document.
type source struct {
	name     string            // without Prefix
	selector map[string]string // required agent attributes; empty matches all agents
	file     *protobufs.AgentConfigObject
	sum      [sha256.Size]byte
}

func newSource(d *samplingv1.Document) (source, error) {
	name := strings.TrimPrefix(d.GetName(), Prefix)
	selector, err := parseSelector(name, d.GetContent())
	file := &protobufs.AgentConfigObject{Body: []byte(d.GetContent()), ContentType: "text/yaml"}
	if json.Valid(file.GetBody()) {
		file.ContentType = "application/json"
	}
	return source{name, selector, file, sha256.Sum256(file.GetBody())}, err
}

// Validate checks the name and selector line of an agent configuration document.
func Validate(name, content string) error {
	if name == Prefix {
		return errors.New("a name is required after \"agent.\"")
	}

	_, err := parseSelector(strings.TrimPrefix(name, Prefix), content)
	return err
}

// parseSelector parses a first line of the form "# agents: KEY=VALUE, ..." or "# agents: *".
// Without one, the document selects agents whose service.name equals name.
func parseSelector(name, content string) (map[string]string, error) {
	line, _, _ := strings.Cut(content, "\n")
	list, found := strings.CutPrefix(strings.TrimSpace(line), selectorPrefix)
	if !found {
		return map[string]string{serviceName: name}, nil
	}

	selector := map[string]string{}
	if strings.TrimSpace(list) == "*" {
		return selector, nil
	}

	for pair := range strings.SplitSeq(list, ",") {
		key, value, found := strings.Cut(pair, "=")
		if key = strings.TrimSpace(key); !found || key == "" {
			return nil, fmt.Errorf("invalid selector %q in line 1, expected %s KEY=VALUE, KEY=VALUE or %s *", strings.TrimSpace(pair), selectorPrefix, selectorPrefix)
		}

		selector[key] = strings.TrimSpace(value)
	}
	return selector, nil
}

func (s source) matches(attributes map[string]string) bool {
	for key, value := range s.selector {
		if actual, known := attributes[key]; !known || actual != value {
			return false
		}
	}
	return true
}
