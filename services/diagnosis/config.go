package diagnosis

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/rca/knowledge"
)

// Config configures the diagnosis service.
type Config struct {
	KnowledgeFiles []string `name:"knowledge-files" help:"YAML files that add or replace fault types and symptoms in the knowledge base. They are read at startup." placeholder:"FILE,…"`
	MaxIncidents   int      `name:"max-incidents" default:"1000" help:"Maximum stored incidents per tenant (10 to 100000). The oldest are deleted first."`
}

// Validate returns an error if a field is out of range.
func (c Config) Validate() error {
	return settings.CheckRange("diagnosis.max-incidents", c.MaxIncidents, 10, 100_000)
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
