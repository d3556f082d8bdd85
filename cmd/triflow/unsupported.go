package main

import (
	"fmt"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/configuration"
)

// Validate rejects settings that would otherwise be ignored. Kong and the configuration file reject unknown
// flags and keys, but not unknown environment variables.
func (*commands) Validate(k *kong.Context) error {
	for _, flag := range k.Flags() {
		if flag.Hidden && isMicroservicesFlag(flag) && configuration.FormatValue(k.FlagValue(flag)) != flag.Default {
			return fmt.Errorf("--%s (%s) does not apply to a single process; unset it, or run the services separately", flag.Name, flag.Envs[0])
		}
	}
	return configuration.CheckVariables(k)
}

// isMicroservicesFlag reports whether "triflow all" rejects a flag of the services that it embeds.
func isMicroservicesFlag(flag *kong.Flag) bool {
	return slices.Contains([]string{
		"redis", "gateway-tenant-header", "ingestion-attestation-key", "sampling-node", "sampling-raft", "sampling-voters",
		"sampling-join", "sampling-voter-rpc", "sampling-raft-groups", "sampling-max-decisions",
	}, flag.Name)
}

// hideMicroservicesFlags removes the flags that "triflow all" rejects from its help. They are still
// parsed, so that a value from the environment or a file is an error too.
func hideMicroservicesFlags(k *kong.Kong) error {
	for _, command := range k.Model.Children {
		for _, flag := range command.Flags {
			if command.Name == "all" && isMicroservicesFlag(flag) {
				flag.Hidden = true
			}
		}
	}
	return nil
}
