package alert

// This file converts alerts to and from proto/triflow/alert/v1/alert.proto. A new field of a Go type needs a field in
// that file, and a line in the two functions of its type. TestEncodingKeepsEveryField fails until it has them.

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/summary"
	alertv1 "github.com/triflow/triflow/proto/gen/triflow/alert/v1"
)

// Encode returns the form in which an update is sent between services, which is an alertv1.Update.
func (u *Update) Encode() ([]byte, error) {
	data, err := proto.Marshal(&alertv1.Update{
		Time:       u.Time,
		Alerts:     convertAll(u.Alerts, alertToProto),
		Graph:      graphToProto(u.Graph),
		HasChanged: u.HasChanged,
	})
	if err != nil {
		return nil, fmt.Errorf("encode update of alerts: %w", err)
	}

	return data, nil
}

// DecodeUpdate reverses Update.Encode.
func DecodeUpdate(data []byte) (*Update, error) {
	var u alertv1.Update
	if err := proto.Unmarshal(data, &u); err != nil {
		return nil, fmt.Errorf("decode update of alerts: %w", err)
	}

	return &Update{
		Time:       u.GetTime(),
		Alerts:     convertAll(u.GetAlerts(), alertFromProto),
		Graph:      graphFromProto(u.GetGraph()),
		HasChanged: u.GetHasChanged(),
	}, nil
}

// EncodeList returns the form in which alerts are stored, which is an alertv1.Group.
func EncodeList(alerts []*Alert) ([]byte, error) {
	data, err := proto.Marshal(&alertv1.Group{Alerts: convertAll(alerts, alertToProto)})
	if err != nil {
		return nil, fmt.Errorf("encode alerts: %w", err)
	}

	return data, nil
}

// DecodeList reverses EncodeList. It returns nil for empty data.
func DecodeList(data []byte) ([]*Alert, error) {
	var g alertv1.Group
	if err := proto.Unmarshal(data, &g); err != nil {
		return nil, fmt.Errorf("decode alerts: %w", err)
	}

	return convertAll(g.GetAlerts(), alertFromProto), nil
}

// convertAll returns nil for an empty list.
func convertAll[From, To any](list []From, convert func(From) To) (converted []To) {
	for _, element := range list {
		converted = append(converted, convert(element))
	}

	return converted
}

func textToProto(text string) []byte   { return []byte(text) }
func textFromProto(text []byte) string { return string(text) }

func graphToProto(g Graph) *alertv1.Graph {
	if g == nil {
		return nil
	}

	out := new(alertv1.Graph)
	for _, id := range slices.Sorted(maps.Keys(g)) {
		out.Nodes = append(out.Nodes, nodeToProto(id, g[id]))
	}

	return out
}

func graphFromProto(g *alertv1.Graph) Graph {
	if g == nil {
		return nil
	}

	out := Graph{}
	for _, n := range g.GetNodes() {
		out[string(n.GetId())] = nodeFromProto(n)
	}

	return out
}

func nodeToProto(id string, n Node) *alertv1.Node {
	return &alertv1.Node{
		Id:       []byte(id),
		Uses:     convertAll(n.Uses, textToProto),
		UsedBy:   convertAll(n.UsedBy, textToProto),
		IsTraced: n.IsTraced,
		Hosts:    convertAll(n.Hosts, textToProto),
	}
}

func nodeFromProto(n *alertv1.Node) Node {
	return Node{
		Uses:     convertAll(n.GetUses(), textFromProto),
		UsedBy:   convertAll(n.GetUsedBy(), textFromProto),
		IsTraced: n.GetIsTraced(),
		Hosts:    convertAll(n.GetHosts(), textFromProto),
	}
}

func alertToProto(a *Alert) *alertv1.Alert {
	return &alertv1.Alert{
		Id:            a.ID,
		Operation:     operationToProto(a.Operation),
		Harm:          harmToProto(a.Harm),
		Blame:         blameToProto(a.Blame),
		Severity:      uint32(a.Severity),
		Start:         a.Start,
		Last:          a.Last,
		Fired:         a.Fired,
		Resolved:      a.Resolved,
		LagNanos:      a.Lag.Nanoseconds(),
		IntervalNanos: a.Interval.Nanoseconds(),
		Adopted:       a.Adopted,
		IsDaily:       a.IsDaily,
		IsHeld:        a.IsHeld,
		Total:         tallyToProto(a.Total),
		Recent:        tallyToProto(a.Recent),
		Parts:         convertAll(a.Parts, partToProto),
		Points:        convertAll(a.Points, pointToProto),
		Statement:     []byte(a.Statement),
	}
}

func alertFromProto(a *alertv1.Alert) *Alert {
	return &Alert{
		ID:        a.GetId(),
		Subject:   detect.Subject{Operation: operationFromProto(a.GetOperation()), Harm: harmFromProto(a.GetHarm())},
		Blame:     blameFromProto(a.GetBlame()),
		Severity:  Severity(a.GetSeverity()),
		Start:     a.GetStart(),
		Last:      a.GetLast(),
		Fired:     a.GetFired(),
		Resolved:  a.GetResolved(),
		Lag:       time.Duration(a.GetLagNanos()),
		Interval:  time.Duration(a.GetIntervalNanos()),
		Adopted:   a.GetAdopted(),
		IsDaily:   a.GetIsDaily(),
		IsHeld:    a.GetIsHeld(),
		Total:     tallyFromProto(a.GetTotal()),
		Recent:    tallyFromProto(a.GetRecent()),
		Parts:     convertAll(a.GetParts(), partFromProto),
		Points:    convertAll(a.GetPoints(), pointFromProto),
		Statement: string(a.GetStatement()),
	}
}

func operationToProto(o detect.Operation) *alertv1.Operation {
	return &alertv1.Operation{
		Class:   uint32(o.Class),
		Service: []byte(o.Service),
		Name:    []byte(o.Name),
		Detail:  []byte(o.Detail),
		Peer:    peerToProto(o.Peer),
		Metric:  []byte(o.Metric),
	}
}

func operationFromProto(o *alertv1.Operation) detect.Operation {
	return detect.Operation{
		Class:   detect.Class(o.GetClass()),
		Service: string(o.GetService()),
		Name:    string(o.GetName()),
		Detail:  string(o.GetDetail()),
		Peer:    peerFromProto(o.GetPeer()),
		Metric:  string(o.GetMetric()),
	}
}

func peerToProto(p summary.Peer) *alertv1.Peer {
	return &alertv1.Peer{Id: []byte(p.ID), Kind: []byte(p.Kind), Address: []byte(p.Address)}
}

func peerFromProto(p *alertv1.Peer) summary.Peer {
	return summary.Peer{ID: string(p.GetId()), Kind: string(p.GetKind()), Address: string(p.GetAddress())}
}

func harmToProto(h detect.Harm) *alertv1.Harm {
	return &alertv1.Harm{Kind: []byte(h.Kind), Owner: []byte(h.Owner), Variant: []byte(h.Variant)}
}

func harmFromProto(h *alertv1.Harm) detect.Harm {
	return detect.Harm{Kind: detect.Kind(h.GetKind()), Owner: string(h.GetOwner()), Variant: string(h.GetVariant())}
}

func blameToProto(b Blame) *alertv1.Blame {
	return &alertv1.Blame{
		ServiceId: []byte(b.ServiceID),
		OwnerId:   []byte(b.OwnerID),
		ClientId:  []byte(b.ClientID),
	}
}

func blameFromProto(b *alertv1.Blame) Blame {
	return Blame{
		ServiceID: string(b.GetServiceId()),
		OwnerID:   string(b.GetOwnerId()),
		ClientID:  string(b.GetClientId()),
	}
}

func tallyToProto(t detect.Tally) *alertv1.Tally {
	return &alertv1.Tally{
		Requests:      t.Requests,
		Harmed:        t.Harmed,
		Expected:      t.Expected,
		UsualRequests: t.UsualRequests,
		Timed:         t.Timed,
		Seconds:       t.Seconds,
		UsualSeconds:  t.UsualSeconds,
		LogFactor:     t.LogFactor,
		Drift:         t.Drift,
		AddedSeconds:  t.AddedSeconds,
	}
}

func tallyFromProto(t *alertv1.Tally) detect.Tally {
	return detect.Tally{
		Requests:      t.GetRequests(),
		Harmed:        t.GetHarmed(),
		Expected:      t.GetExpected(),
		UsualRequests: t.GetUsualRequests(),
		Timed:         t.GetTimed(),
		Seconds:       t.GetSeconds(),
		UsualSeconds:  t.GetUsualSeconds(),
		LogFactor:     t.GetLogFactor(),
		Drift:         t.GetDrift(),
		AddedSeconds:  t.GetAddedSeconds(),
	}
}

func partToProto(p Part) *alertv1.Part {
	return &alertv1.Part{Key: keyToProto(p.Key), Count: p.Count, Recent: p.Recent, TraceId: p.Trace[:]}
}

func partFromProto(p *alertv1.Part) Part {
	out := Part{Key: keyFromProto(p.GetKey()), Count: p.GetCount(), Recent: p.GetRecent()}
	copy(out.Trace[:], p.GetTraceId())

	return out
}

func keyToProto(k summary.Key) *alertv1.Key {
	return &alertv1.Key{
		Service:       []byte(k.Service),
		Replica:       []byte(k.Replica),
		Version:       []byte(k.Version),
		Name:          []byte(k.Name),
		Detail:        []byte(k.Detail),
		Peer:          peerToProto(k.Peer),
		Status:        []byte(k.Status),
		Template:      []byte(k.Template),
		Text:          []byte(k.Text),
		Request:       []byte(k.Request),
		CalleeService: []byte(k.Callee.Service),
		CalleeRequest: []byte(k.Callee.Request),
		CalleeReplica: []byte(k.Callee.Replica),
		ChargeOwner:   []byte(k.Charge.Owner),
		ChargeClient:  []byte(k.Charge.Client),
		Role:          uint32(k.Role),
		Outcome:       uint32(k.Outcome),
		Measure:       uint32(k.Measure),
		Flags:         uint32(k.Flags),
	}
}

func keyFromProto(k *alertv1.Key) summary.Key {
	return summary.Key{
		Step: summary.Step{
			Service: string(k.GetService()),
			Replica: string(k.GetReplica()),
			Version: string(k.GetVersion()),
			Name:    string(k.GetName()),
			Detail:  string(k.GetDetail()),
			Peer:    peerFromProto(k.GetPeer()),
			Status:  string(k.GetStatus()),
			Message: summary.Message{Template: string(k.GetTemplate()), Text: string(k.GetText())},
		},
		Request: string(k.GetRequest()),
		Callee:  summary.Callee{Service: string(k.GetCalleeService()), Request: string(k.GetCalleeRequest()), Replica: string(k.GetCalleeReplica())},
		Charge:  summary.Charge{Owner: string(k.GetChargeOwner()), Client: string(k.GetChargeClient())},
		Role:    summary.Role(k.GetRole()),
		Outcome: summary.Outcome(k.GetOutcome()),
		Measure: summary.Measure(k.GetMeasure()),
		Flags:   summary.Flags(k.GetFlags()),
	}
}

func pointToProto(p Point) *alertv1.Point {
	return &alertv1.Point{Time: p.Time, Tally: tallyToProto(p.Tally)}
}

func pointFromProto(p *alertv1.Point) Point {
	return Point{Time: p.GetTime(), Tally: tallyFromProto(p.GetTally())}
}
