package entity

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPathReversesFormat(t *testing.T) {
	for id, path := range map[string][]string{
		"pod:shop/api-0":                 {"", "shop", "api-0"},
		"pod:prod//api-0":                {"prod", "", "api-0"},
		"pod:arn:cluster%2Fprod/%252F/a": {"arn:cluster/prod", "%2F", "a"},
	} {
		require.Equal(t, id, FormatID("pod", path...))
		require.Equal(t, path, IDPath(id, len(path)))
	}
}
