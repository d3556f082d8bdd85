package naming

import (
	"context"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/entity/names"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// addRuleWarnings adds the names that match nothing to the response to an update or a preview of rules. It ignores other calls.
// These names are no error, because a file of rules may precede the services that it names.
func (c Conn) addRuleWarnings(ctx context.Context, in, out any) {
	request, hasRules := in.(interface{ GetRules() []*diagnosisv1.Rule })
	if !hasRules {
		return
	}

	switch response := out.(type) {
	case *diagnosisv1.UpdateRulesResponse:
		response.Warnings = append(response.Warnings, c.unknownNames(ctx, request.GetRules())...)
	case *diagnosisv1.PreviewRulesResponse:
		response.Warnings = append(response.Warnings, c.unknownNames(ctx, request.GetRules())...)
	}
}

// unknownNames has a sentence for each pattern without a wildcard that is not exactly a known name.
func (c Conn) unknownNames(ctx context.Context, rules []*diagnosisv1.Rule) (warnings []string) {
	d, err := c.Directories.current(ctx)
	if err != nil {
		return nil
	}

	namespaces, environments := d.Namespaces(), d.Environments()

	for i, r := range rules {
		patterns := []struct {
			field, text string
			known       *names.Directory
		}{
			{"environment", r.GetEnvironment(), environments},
			{"namespace", r.GetNamespace(), namespaces},
			{"service", r.GetService(), d},
		}

		for _, p := range patterns {
			closest := closestName(p.known, p.text)
			if p.text == "" || strings.Contains(p.text, "*") || closest == p.text {
				continue
			}

			warning := fmt.Sprintf("Rule %d matches nothing so far, because no telemetry has the %s %q.", i+1, p.field, p.text)
			if closest != "" {
				warning += fmt.Sprintf(" Did you mean %q?", closest)
			}

			warnings = append(warnings, warning)
		}
	}

	return warnings
}

// closestName returns the name that incidents use for the entity that a text means or resembles, or "".
func closestName(d *names.Directory, text string) string {
	if filter := d.Resolve(text); filter != "" {
		return entity.ServiceName(d.Canonical(filter))
	}

	if suggestions := d.Suggest(text); len(suggestions) > 0 {
		return entity.ServiceName(suggestions[0].ID)
	}

	return ""
}
