package spanclass

import "bytes"

// ResponseFlagsKey is the attribute in which Envoy, and so Istio and other proxies that are built on it,
// states why a request ended. Its value is a comma-separated list of flags.
const ResponseFlagsKey = "response_flags"

// proxyEffect is the meaning of a response flag for the outcome of a request. See known.yaml.
type proxyEffect string

const (
	proxyFailed       proxyEffect = "failed"
	proxyRejected     proxyEffect = "rejected"
	proxyUnrouted     proxyEffect = "unrouted"
	proxyDisconnected proxyEffect = "disconnected"
)

// responseFlag is a row of the table in known.yaml.
type responseFlag struct {
	Flag, Reason string
	Effect       proxyEffect
}

// findResponseFlag returns the first row of the table that is among the flags, or the zero value.
func findResponseFlag(flags []byte) responseFlag {
	if len(flags) == 0 || string(flags) == "-" {
		return responseFlag{}
	}

	for _, row := range known.ResponseFlags {
		for flag := range bytes.SplitSeq(flags, []byte(",")) {
			if string(flag) == row.Flag {
				return row
			}
		}
	}

	return responseFlag{}
}

// ProxyReason describes a value of ResponseFlagsKey, as in "no route (NR)". It returns "" if no flag is known.
func ProxyReason(flags string) string {
	row := findResponseFlag([]byte(flags))
	if row.Flag == "" {
		return ""
	}

	return row.Reason + " (" + row.Flag + ")"
}
