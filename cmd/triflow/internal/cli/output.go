package cli

import (
	"fmt"
	"io"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// OutputFlags selects between text and the JSON of the REST API.
type OutputFlags struct {
	Output string `enum:"table,json" default:"table" help:"Output format: ${enum}."`
}

// Write writes either message as JSON or its text form.
func (f OutputFlags) Write(out io.Writer, message proto.Message, text string) error {
	if f.Output == "json" {
		data, err := protojson.MarshalOptions{Multiline: true, EmitDefaultValues: true}.Marshal(message)
		if err != nil {
			return fmt.Errorf("encode JSON: %w", err)
		}
		text = string(data) + "\n"
	}
	_, err := io.WriteString(out, text)
	return err
}

// EnumWord returns the name of an enum value in lower case, without its prefix.
func EnumWord(value fmt.Stringer, prefix string) string {
	return strings.ToLower(strings.TrimPrefix(value.String(), prefix))
}
