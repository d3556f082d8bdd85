package migrate

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/alert"
	alertv1 "github.com/triflow/triflow/proto/gen/triflow/alert/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// These types have the fields that alerts had in format 10, which encoded them with encoding/gob. That encoding
// identifies a field by its name, so the names must never change.
type (
	gobUpdate struct {
		Time       int64
		Alerts     []gobAlert
		Graph      map[string]gobNode
		HasChanged bool
	}

	gobNode struct {
		Uses, UsedBy, Hosts []string
		IsTraced            bool
	}

	gobAlert struct {
		ID      uint64
		Subject struct {
			Operation gobOperation
			Harm      struct{ Kind, Owner, Variant string }
		}
		Blame                        struct{ ServiceID, OwnerID, ClientID string }
		Severity                     uint32
		Start, Last, Fired, Resolved int64
		Lag, Interval                int64
		Adopted, IsDaily, IsHeld     bool
		Total, Recent                gobTally
		Parts                        []gobPart
		Points                       []gobPoint
		Statement                    string
	}

	gobOperation struct {
		Class                         uint32
		Service, Name, Detail, Metric string
		Peer                          gobPeer
	}

	gobPeer struct{ ID, Kind, Address string }

	gobTally struct {
		Requests, Harmed, Expected, UsualRequests                    float64
		Timed, Seconds, UsualSeconds, LogFactor, Drift, AddedSeconds float64
	}

	gobPart struct {
		Key           gobKey
		Count, Recent float64
		Trace         [16]byte
	}

	gobKey struct {
		Step struct {
			Service, Replica, Version, Name, Detail, Status string
			Peer                                            gobPeer
			Message                                         struct{ Template, Text string }
		}
		Request                       string
		Callee                        struct{ Service, Request, Replica string }
		Charge                        struct{ Owner, Client string }
		Role, Outcome, Measure, Flags uint32
	}

	gobPoint struct {
		Time  int64
		Tally gobTally
	}
)

// GobGroup moves the alerts of a record of format 10 to their current field. It does nothing for another record, or for
// nil. After an error, stored is unchanged.
func GobGroup(stored *diagnosisv1.IncidentRecord_Group) error {
	if len(stored.GetGobAlerts()) == 0 {
		return nil
	}

	var old []gobAlert
	if err := gob.NewDecoder(bytes.NewReader(stored.GetGobAlerts())).Decode(&old); err != nil {
		return fmt.Errorf("decode alerts of format 10: %w", err)
	}

	data, err := proto.Marshal(&alertv1.Group{Alerts: alertsToProto(old)})
	if err != nil {
		return fmt.Errorf("encode alerts of format 10: %w", err)
	}

	stored.Alerts = data
	stored.GobAlerts = nil

	return nil
}

// DecodeUpdate is like alert.DecodeUpdate, but also reads the updates that an anomaly service of format 10 sends during an upgrade.
func DecodeUpdate(sent *evidencev1.ReadAlertsResponse_Update) (*alert.Update, error) {
	if len(sent.GetGobData()) == 0 {
		return alert.DecodeUpdate(sent.GetData())
	}

	var old gobUpdate
	if err := gob.NewDecoder(bytes.NewReader(sent.GetGobData())).Decode(&old); err != nil {
		return nil, fmt.Errorf("decode update of format 10: %w", err)
	}

	data, err := proto.Marshal(&alertv1.Update{Time: old.Time, Alerts: alertsToProto(old.Alerts), Graph: graphToProto(old.Graph), HasChanged: old.HasChanged})
	if err != nil {
		return nil, fmt.Errorf("encode update of format 10: %w", err)
	}

	return alert.DecodeUpdate(data)
}

func graphToProto(nodes map[string]gobNode) *alertv1.Graph {
	if nodes == nil {
		return nil
	}

	out := new(alertv1.Graph)

	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[id]
		out.Nodes = append(out.Nodes, &alertv1.Node{
			Id: []byte(id), Uses: textsToProto(n.Uses), UsedBy: textsToProto(n.UsedBy), Hosts: textsToProto(n.Hosts), IsTraced: n.IsTraced,
		})
	}

	return out
}

func textsToProto(texts []string) (out [][]byte) {
	for _, text := range texts {
		out = append(out, []byte(text))
	}

	return out
}

func alertsToProto(alerts []gobAlert) (out []*alertv1.Alert) {
	for _, a := range alerts {
		out = append(out, a.toProto())
	}

	return out
}

func (a gobAlert) toProto() *alertv1.Alert {
	harm, blame := a.Subject.Harm, a.Blame

	out := &alertv1.Alert{
		Id: a.ID, Operation: a.Subject.Operation.toProto(), Severity: a.Severity,
		Harm:  &alertv1.Harm{Kind: []byte(harm.Kind), Owner: []byte(harm.Owner), Variant: []byte(harm.Variant)},
		Blame: &alertv1.Blame{ServiceId: []byte(blame.ServiceID), OwnerId: []byte(blame.OwnerID), ClientId: []byte(blame.ClientID)},
		Start: a.Start, Last: a.Last, Fired: a.Fired, Resolved: a.Resolved, LagNanos: a.Lag, IntervalNanos: a.Interval,
		Adopted: a.Adopted, IsDaily: a.IsDaily, IsHeld: a.IsHeld,
		Total: a.Total.toProto(), Recent: a.Recent.toProto(), Statement: []byte(a.Statement),
	}

	for _, p := range a.Parts {
		out.Parts = append(out.Parts, &alertv1.Part{Key: p.Key.toProto(), Count: p.Count, Recent: p.Recent, TraceId: p.Trace[:]})
	}

	for _, p := range a.Points {
		out.Points = append(out.Points, &alertv1.Point{Time: p.Time, Tally: p.Tally.toProto()})
	}

	return out
}

func (o gobOperation) toProto() *alertv1.Operation {
	return &alertv1.Operation{
		Class: o.Class, Service: []byte(o.Service), Name: []byte(o.Name), Detail: []byte(o.Detail), Peer: o.Peer.toProto(), Metric: []byte(o.Metric),
	}
}

func (p gobPeer) toProto() *alertv1.Peer {
	return &alertv1.Peer{Id: []byte(p.ID), Kind: []byte(p.Kind), Address: []byte(p.Address)}
}

func (t gobTally) toProto() *alertv1.Tally {
	return &alertv1.Tally{
		Requests: t.Requests, Harmed: t.Harmed, Expected: t.Expected, UsualRequests: t.UsualRequests, Timed: t.Timed,
		Seconds: t.Seconds, UsualSeconds: t.UsualSeconds, LogFactor: t.LogFactor, Drift: t.Drift, AddedSeconds: t.AddedSeconds,
	}
}

func (k gobKey) toProto() *alertv1.Key {
	s := k.Step

	return &alertv1.Key{
		Service: []byte(s.Service), Replica: []byte(s.Replica), Version: []byte(s.Version), Name: []byte(s.Name), Detail: []byte(s.Detail),
		Peer: s.Peer.toProto(), Status: []byte(s.Status), Template: []byte(s.Message.Template), Text: []byte(s.Message.Text),
		Request:       []byte(k.Request),
		CalleeService: []byte(k.Callee.Service), CalleeRequest: []byte(k.Callee.Request), CalleeReplica: []byte(k.Callee.Replica),
		ChargeOwner: []byte(k.Charge.Owner), ChargeClient: []byte(k.Charge.Client),
		Role: k.Role, Outcome: k.Outcome, Measure: k.Measure, Flags: k.Flags,
	}
}
