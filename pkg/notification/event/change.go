package event

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// changeNames lists the kinds of changes that someone makes. Restarts and events result from faults.
var changeNames = map[diagnosisv1.ChangeKind]string{
	diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY: "Deploy",
	diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG: "Configuration change",
	diagnosisv1.ChangeKind_CHANGE_KIND_FLAG:   "Feature flag change",
	diagnosisv1.ChangeKind_CHANGE_KIND_SCALE:  "Scaling",
}

// implicatedChange describes the change that is evidence for a cause. It returns "" if there is none.
func implicatedChange(in *diagnosisv1.Incident, cause *diagnosisv1.Cause) string {
	// Changes are assessed only for the first cause, which a user may have corrected.
	if len(in.GetCauses()) == 0 || faultOf(in.GetCauses()[0]) != faultOf(cause) {
		return ""
	}

	if edit := playbook.EditOf(in, cause); edit != nil {
		return describeEdit(edit)
	}

	description := ""
	for _, c := range in.GetChanges() {
		switch {
		case !c.GetImplicated():
		case c.GetObject() != nil:
			return describeEdit(c)
		case description == "" && changeNames[c.GetKind()] != "":
			description = describeChange(c)
		}
	}
	return description
}

// describeEdit describes a release by its summary, and another edit by its first field, which is the implicated one.
func describeEdit(c *diagnosisv1.Change) string {
	if c.GetReleased() && c.GetDescription() != "" {
		return c.GetDescription()
	}

	edit := kube.Edit{Object: incidentreport.Object(c.GetObject()), Operation: kube.Operation(c.GetOperation())}
	if fields := c.GetFields(); len(fields) > 0 {
		edit.Fields = []kube.FieldChange{{Path: incidentreport.FieldName(fields[0]), Before: fields[0].GetBefore(), After: fields[0].GetAfter()}}
	}
	return edit.String()
}

func describeChange(c *diagnosisv1.Change) string {
	subject := changeNames[c.GetKind()] + " of " + c.GetService()
	if c.GetVersion() != "" && c.GetPreviousVersion() != "" {
		return strings.TrimSpace(fmt.Sprintf("%s from %s to %s %s", subject, c.GetPreviousVersion(), c.GetVersion(), cmp.Or(c.GetCompareUrl(), c.GetUrl())))
	}

	if detail := cmp.Or(c.GetDescription(), c.GetVersion()); detail != "" {
		return subject + ": " + detail
	}
	return subject
}
