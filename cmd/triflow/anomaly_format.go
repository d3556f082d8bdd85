package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

var (
	unitAnnotation = regexp.MustCompile(`\{.*?\}|^1\b`)
	fractionName   = regexp.MustCompile(`[._ ](ratio|utilization)\b`)
)

// formatMeasurement formats a value of the named series that has a UCUM unit.
func formatMeasurement(name, unit string, value float64) string {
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
	if unit = unitAnnotation.ReplaceAllString(unit, ""); unit != "" && unit[0] != '/' {
		unit = " " + unit
	}
	if size := math.Abs(value); size >= 1e3 && size < 1e12 {
		return fmt.Sprintf("%.0f%s", value, unit)
	}
	return fmt.Sprintf("%.4g%s", value, unit)
}

func anomalyKind(a *anomalyv1.Anomaly) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(a.GetKind().String(), "ANOMALY_KIND_"), "_", " "))
}

func anomalyDuration(a *anomalyv1.Anomaly) string {
	if a.GetEndTime() == nil {
		return "ongoing"
	}
	return a.GetEndTime().AsTime().Sub(a.GetStartTime().AsTime()).Round(time.Second).String()
}

// anomalyEntity returns the service of an anomaly, followed by its other entities.
func anomalyEntity(a *anomalyv1.Anomaly) string {
	text, e := a.GetServiceId(), a.GetEntities()
	for _, part := range [][2]string{{"instance", e.GetInstance()}, {"pod", e.GetPod()}, {"workload", e.GetWorkload()}, {"host", e.GetHost()}} {
		if part[1] != "" && (part[0] != "instance" || part[1] != e.GetPod()) {
			text += " " + part[0] + "=" + part[1]
		}
	}
	return text
}

// formatSeries returns the name of a series and the labels that anomalyEntity does not show.
func formatSeries(s *anomalyv1.Series) string {
	labels := maps.Clone(s.GetLabels())
	if strings.HasPrefix(s.GetName(), "edge.") {
		return s.GetName() + " from " + cmp.Or(labels["client_id"], labels["client"])
	}
	entities := []string{"service", "service_id", "resource_id", "service.instance.id", "host.name", "k8s.node.name", "k8s.pod.name"}
	maps.DeleteFunc(labels, func(name, _ string) bool { return slices.Contains(entities, name) })
	if len(labels) == 0 {
		return s.GetName()
	}
	return s.GetName() + " (" + formatCombination(labels) + ")"
}
