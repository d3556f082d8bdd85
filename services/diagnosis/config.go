package diagnosis

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/triflow/triflow/internal/textfile"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/opinion/chat"
	"github.com/triflow/triflow/pkg/rules"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// maxIncidents limits the stored incidents per tenant. The oldest are deleted first.
const maxIncidents = 1000

// Config configures the diagnosis service.
type Config struct {
	KnowledgeFiles []string `name:"knowledge-files" help:"YAML files that add or replace fault types and symptoms in the knowledge base. They are read at startup." placeholder:"FILE,…"`

	Model              chat.Config `embed:"" prefix:"model-"`
	ModelDailyRequests int         `name:"model-daily-requests" default:"100" help:"Maximum number of requests to the model in any 24 hours, for each tenant."`

	// RulesFile has the rules of the tenants that have stored none. Only "triflow diagnose" sets it.
	RulesFile string `kong:"-"`
	// PagesDir is a directory that gets the bundle of each page, as it was at that time. Only "triflow diagnose" sets it.
	PagesDir string `kong:"-"`

	// Tests replace the defaults of these.
	maxIncidents int
	explainer    explainer
}

// Validate returns an error that names the invalid setting. It reads no file.
func (c Config) Validate() error {
	if err := c.Model.Validate(); err != nil || !c.Model.IsSet() {
		return err
	}

	return settings.CheckRange("diagnosis.model-daily-requests", c.ModelDailyRequests, 1, store.MaxOpinions)
}

// readKnowledge reads and validates the knowledge files.
func (c Config) readKnowledge() ([]knowledge.File, *knowledge.Base, error) {
	var files []knowledge.File
	for _, path := range c.KnowledgeFiles {
		text, err := textfile.Read(path)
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

// readRules reads and validates the default rules.
func (c Config) readRules() (rules.List, error) {
	if c.RulesFile == "" {
		return nil, nil
	}

	text, err := os.ReadFile(c.RulesFile)
	if err != nil {
		return nil, fmt.Errorf("diagnosis.rules-file: %w", err)
	}

	list, _, err := rules.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("diagnosis.rules-file: %s: %w", c.RulesFile, err)
	}
	return list, nil
}
