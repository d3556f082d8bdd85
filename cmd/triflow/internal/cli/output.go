package cli

import (
	"fmt"
	"io"
	"math"
	"regexp"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
)

// OutputFlags selects between text and the JSON of the REST API.
type OutputFlags struct {
	Output string `short:"o" enum:"table,json" default:"table" help:"Output format: ${enum}."`
}

// JSON reports whether JSON is selected.
func (f OutputFlags) JSON() bool { return f.Output == "json" }

// Write writes either message as JSON or its text form.
func (f OutputFlags) Write(out io.Writer, message proto.Message, text string) error {
	if f.JSON() {
		data, err := protojson.MarshalOptions{Multiline: true, EmitDefaultValues: true}.Marshal(message)
		if err != nil {
			return fmt.Errorf("encode JSON: %w", err)
		}

		text = string(data) + "\n"
	}

	_, err := io.WriteString(out, text)
	return err
}

// ServiceLabel formats a service ID for reading, such as "api [shop prod]".
func ServiceLabel(id string) string {
	s := entity.ParseService(id)
	return strings.TrimSuffix(s.Name+" ["+Join(" ", s.Namespace, s.Environment)+"]", " []")
}

var (
	unitAnnotation = regexp.MustCompile(`\{.*?\}|^1\b`)
	fractionName   = regexp.MustCompile(`[._ ](ratio|utilization)\b`)
)

// FormatMeasurement formats a value of the named series that has a UCUM unit.
func FormatMeasurement(name, unit string, value float64) string {
	switch size := math.Abs(value); {
	case unit == "1" && fractionName.MatchString(name):
		return fmt.Sprintf("%.3g%%", 100*value)
	case unit == "s" && size < 1:
		value, unit = value*1e3, "ms"
	case (unit == "By" || unit == "By/s") && size >= 1e6:
		value, unit = value/1e6, "MB"+unit[2:]
	case unit == "By" || unit == "By/s":
		unit = "B" + unit[2:]
	}

	unit = unitAnnotation.ReplaceAllString(unit, "")
	if unit != "" && unit[0] != '/' {
		unit = " " + unit
	}
	if size := math.Abs(value); size >= 1e3 && size < 1e12 {
		return fmt.Sprintf("%.0f%s", value, unit)
	}
	return fmt.Sprintf("%.4g%s", value, unit)
}

// Warn prints one line per warning.
func Warn(stderr io.Writer, warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintln(stderr, "triflow: warning:", SingleLine(w))
	}
}
