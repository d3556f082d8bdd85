package document

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/pkg/config/settings"
)

// redactedNotice is the first line of redacted content. The marker itself does not identify such
// content, because it is a valid value in a Collector's configuration.
const redactedNotice = "# Values are redacted. Reading them requires the operate role."

// Redact returns the keys of a YAML or JSON mapping as YAML, without values and comments. Any other
// content is replaced entirely. All values are redacted because Triflow does not know which settings
// of an agent are secret.
func Redact(content string) string {
	if content == "" {
		return ""
	}
	var root yaml.Node
	if yaml.Unmarshal([]byte(content), &root) == nil && len(root.Content) == 1 && root.Content[0].Kind == yaml.MappingNode {
		var out strings.Builder
		encoder := yaml.NewEncoder(&out)
		encoder.SetIndent(2)
		if encoder.Encode(redactNode(root.Content[0])) == nil && encoder.Close() == nil {
			return redactedNotice + "\n" + out.String()
		}
	}
	return redactedNotice + "\n" + settings.Redacted + "\n"
}

func redactNode(n *yaml.Node) *yaml.Node {
	if n.Kind != yaml.MappingNode && n.Kind != yaml.SequenceNode {
		return &yaml.Node{Kind: yaml.ScalarNode, Value: settings.Redacted}
	}
	out := &yaml.Node{Kind: n.Kind}
	for i, child := range n.Content {
		if isKey := n.Kind == yaml.MappingNode && i%2 == 0; isKey && child.Kind == yaml.ScalarNode {
			out.Content = append(out.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: child.Value})
		} else {
			out.Content = append(out.Content, redactNode(child))
		}
	}
	return out
}

// IsRedacted reports whether content is derived from the result of Redact.
func IsRedacted(content string) bool { return strings.Contains(content, redactedNotice) }
