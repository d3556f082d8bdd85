package spanclass

import (
	"slices"
	"strconv"

	"google.golang.org/genproto/googleapis/rpc/code"
)

// describeTarget sets the fields that only summaries use.
func (a *attributes) describeTarget(c *Class) {
	c.GRPCStatus = uint8(a.grpcStatus)
	c.HasErrorText = a.errorText != nil

	if c.Role != Request && !c.Peer.IsHost {
		c.Socket = a.socketAddress
		if c.Socket == nil {
			c.Socket = a.upstreamAddress
		}
	}

	statement := a.statement
	if statement == nil && !a.isRequest() {
		statement = a.otherStatement
	}

	switch {
	case statement != nil && c.Role != Request:
		if !IsKeyValueSystem(string(a.dbSystem)) {
			c.Target = statement
			c.IsQuery = true
		}
	case a.path != nil:
		c.Target = a.path
	default:
		_, c.Target = splitURL(a.url)
	}
}

// ErrorStatus returns the gRPC or HTTP status of an error response, such as "UNAVAILABLE" or "503", or "".
func (c *Class) ErrorStatus() string {
	switch {
	case c.GRPCStatus != 0:
		return code.Code(c.GRPCStatus).String()
	case c.HTTPStatus >= 400:
		return strconv.Itoa(int(c.HTTPStatus))
	}

	return ""
}

// IsKeyValueSystem reports whether a database system has commands instead of queries.
func IsKeyValueSystem(system string) bool { return slices.Contains(known.KeyValueSystems, system) }
