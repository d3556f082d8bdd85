package diagnosis

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/pkg/rca/knowledge"
)

// maxIncidents limits the stored incidents per tenant. The oldest are deleted first.
const maxIncidents = 1000

// Config configures the diagnosis service.
type Config struct {
	KnowledgeFiles []string `name:"knowledge-files" help:"YAML files that add or replace fault types and symptoms in the knowledge base. They are read at startup." placeholder:"FILE,…"`

	maxIncidents int // replaces the default in tests
}

// readKnowledge reads and validates the knowledge files.
func (c Config) readKnowledge() ([]knowledge.File, *knowledge.Base, error) {
	var files []knowledge.File
	for _, path := range c.KnowledgeFiles {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, nil, fmt.Errorf("diagnosis.knowledge-files: %w", err)
		}

		files = append(files, knowledge.File{Name: filepath.Base(path), Text: string(text)})
	}

	base, err := knowledge.Load(files...)
	if err != nil {
		return nil, nil, fmt.Errorf("diagnosis.knowledge-files: %w", err)
	}
	return files, base, nil
}
