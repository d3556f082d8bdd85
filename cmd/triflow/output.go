package main

import (
	"fmt"
	"io"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// outputFlags selects between text and the JSON of the REST API.
type outputFlags struct {
	Output string `enum:"table,json" default:"table" help:"Output format: ${enum}."`
}

// write writes either message as JSON or its text form.
func (f outputFlags) write(out io.Writer, message proto.Message, text string) error {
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
