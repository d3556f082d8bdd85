package series

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// statement describes r in one sentence.
func (r result) statement(instances []string) string {
	subject := r.quantity() + " of " + r.owner()
	if r.Name != "" && r.Kind != symptom.Metric {
		subject += " (" + r.Name + ")"
	}

	before, during := r.format(r.Before), r.format(r.During)
	if r.Strength < present {
		return fmt.Sprintf("%s was %s, compared with %s before.", subject, during, before)
	}

	verb := "rose"
	if r.During < r.Before {
		verb = "fell"
	}
	return fmt.Sprintf("%s %s from %s to %s%s.", subject, verb, before, during, symptom.OnlyOn(instances))
}

func (r result) owner() string {
	owner := strings.TrimSpace(entity.ServiceName(r.Entity) + " " + r.Operation)
	switch {
	case r.Peer != "":
		return "calls from " + owner + " to " + entity.ServiceName(r.Peer)
	case r.Kind == symptom.CallLatency, r.Kind == symptom.CallErrors:
		return "calls from " + owner
	}
	return owner
}

func (r result) quantity() string {
	name := r.Prepared.quantity()
	switch r.quantile {
	case 0:
		return strings.ToUpper(name[:1]) + name[1:]
	case 0.5:
		return "Median " + name
	case 1:
		return "Maximum " + name
	}
	return "P" + formatNumber(100*r.quantile) + " " + name
}

func (p *Prepared) quantity() string {
	switch {
	case p.Kind == symptom.Metric:
		return "metric " + p.Name
	case p.Signal == evidence.ConnectErrors:
		return "connection error rate"
	case p.Harmful == semantics.Down:
		return "spare capacity"
	}

	switch p.Kind {
	case symptom.Errors, symptom.CallErrors:
		return "error rate"
	case symptom.OwnErrors:
		return "internal error rate"
	case symptom.SelfTime:
		return "self time"
	case symptom.Transit:
		return "network and queueing time"
	case symptom.PoolWait:
		return "connection wait"
	case symptom.TrafficUp:
		return "traffic"
	case symptom.CPU:
		return "CPU usage"
	case symptom.Memory, symptom.Disk:
		return string(p.Class) + " usage"
	case symptom.Network:
		return "network loss or delay"
	}
	return string(p.Class)
}

// format returns a value of p with its unit.
func (p *Prepared) format(v float64) string {
	var suffix string
	if p.Rate {
		suffix = "/s"
	}

	switch {
	case p.Ratio:
		return formatNumber(100*v) + "%"
	case p.Unit == "%":
		return formatNumber(v) + "%"
	case p.Unit == seconds && math.Abs(v) < 1:
		return formatNumber(1000*v) + " ms" + suffix
	case p.Unit == "By":
		return formatBytes(v) + suffix
	case p.Unit == "", p.Unit == "1", strings.HasPrefix(p.Unit, "{"):
		return formatNumber(v) + suffix
	case p.Unit == perSecond:
		return formatNumber(v) + "/s"
	}
	return formatNumber(v) + " " + p.Unit + suffix
}

func formatBytes(v float64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for math.Abs(v) >= 1024 && len(units) > 1 {
		v, units = v/1024, units[1:]
	}
	return formatNumber(v) + " " + units[0]
}

// formatNumber returns v with three significant digits, or more if its integer part has more.
func formatNumber(v float64) string {
	if v == 0 {
		return "0" // also for negative zero
	}
	if math.Abs(v) >= 100 {
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}
