package cases

import (
	"fmt"
	"slices"
	"strings"
)

// logs returns the stored log records, oldest first. Ties are in order of arrival.
func (r *run) logs() ([]record, error) {
	var list struct{ Logs []map[string]any }
	if _, err := r.server.getJSON("/api/v1/logs?pageSize=1000", &list); err != nil {
		return nil, err
	}
	var out []record
	for _, fields := range slices.Backward(list.Logs) {
		out = append(out, logRecord(fields))
	}
	return out, nil
}

// logRecord converts a record from the API, replacing the display text of the body with its
// original value.
func logRecord(fields map[string]any) record {
	entry := record{fields: fields, attributes: decodeAttributes(fields["attributes"])}
	entry.service, _ = fields["service"].(string)
	if value, ok := fields["bodyValue"]; ok && value != nil {
		fields["body"] = decodeValue(value)
	}

	flags, _ := fields["qualityFlags"].([]any)
	for _, flag := range flags {
		entry.flags = append(entry.flags, fmt.Sprint(flag))
	}
	return entry
}

// checkTemplates checks the mining mode of records, which are identified by index.
func checkTemplates(r *run, want any) (failures []error) {
	logs, err := r.logs()
	if err != nil {
		return []error{err}
	}

	modes := map[string]string{"not_mined_as_text": "MINING_NONE", "mined_from_map_field": "MINING_FIELD"}
	w, _ := want.(map[string]any)
	for key, list := range w {
		mode, known := modes[key]
		if !known {
			failures = append(failures, unknown("templates "+key))
			continue
		}

		indexes, _ := list.([]any)
		for _, i := range indexes {
			at := number(fmt.Sprint(i))
			if at >= len(logs) {
				failures = append(failures, fmt.Errorf("%s: record %d is not stored", key, at))
				continue
			}

			got := logs[at].fields["mining"]
			failures = append(failures, nonNil(errorUnless(got == mode, "%s: record %d is %v, want %s", key, at, got, mode))...)
		}
	}
	return failures
}

// checkBytesNotMined checks that no template contains a bytes value from a body, at any depth.
func (r *run) checkBytesNotMined() error {
	logs, err := r.logs()
	if err != nil {
		return err
	}

	texts, err := r.templateTexts()
	if err != nil {
		return err
	}

	for i, l := range logs {
		for _, encoded := range bytesIn(l.fields["bodyValue"]) {
			if text := texts[fmt.Sprint(l.fields["templateId"])]; encoded != "" && strings.Contains(text, encoded) {
				return fmt.Errorf("record %d: template %q has %s", i, text, encoded)
			}
		}
	}
	return nil
}

// templateTexts returns the templates by ID.
func (r *run) templateTexts() (map[string]string, error) {
	var list struct {
		Templates []struct{ ID, Template string }
	}
	if _, err := r.server.getJSON("/api/v1/log-templates?pageSize=1000", &list); err != nil {
		return nil, err
	}

	texts := map[string]string{}
	for _, t := range list.Templates {
		texts[t.ID] = t.Template
	}
	return texts, nil
}

// bytesIn returns all base64 bytes values nested in an AnyValue.
func bytesIn(value any) (out []string) {
	switch v := value.(type) {
	case map[string]any:
		if encoded, ok := v["bytesValue"].(string); ok {
			return []string{encoded}
		}

		for _, inner := range v {
			out = append(out, bytesIn(inner)...)
		}
	case []any:
		for _, inner := range v {
			out = append(out, bytesIn(inner)...)
		}
	}
	return out
}
