package playbook

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Limits on the duration of a boost.
const (
	MinBoost = time.Minute
	MaxBoost = 24 * time.Hour
)

// check validates a step's evaluated parameters.
func check(kind remediationv1.ActionKind, parameters map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		if err := checkValue(kind, name, parameters[name]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func checkValue(kind remediationv1.ActionKind, name, value string) error {
	var err error
	switch {
	case kind == remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST && name == "service":
		if value == "" || len(value) > 256 {
			err = fmt.Errorf("must be 1 to 256 bytes, got %d", len(value))
		}
	case name == "ratio":
		_, err = ParseRatio(value)
	case name == "for":
		_, err = ParseDuration(value)
	case name == "url":
		if !strings.HasPrefix(value, "https://") && !strings.HasPrefix(value, "http://") {
			err = fmt.Errorf("must start with https:// or http://, got %q", value)
		}
	}
	return err
}

// ParseRatio parses a sampling ratio between 1e-9 and 1.
func ParseRatio(text string) (float64, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || !(f >= 1e-9 && f <= 1) {
		return 0, fmt.Errorf("must be a number between 1e-9 and 1, got %q", text)
	}
	return f, nil
}

// ParseDuration parses the duration of a boost.
func ParseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < MinBoost || d > MaxBoost {
		return 0, fmt.Errorf("must be between %v and %v, got %q", MinBoost, MaxBoost, text)
	}
	return d, nil
}
