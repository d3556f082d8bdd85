package incidentview

import (
	"cmp"
	"strings"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// setStep sets the step that follows from the cause. A cause that is less than likely gets a check at most.
func (b *builder) setStep() {
	switch b.view.GetCertainty() {
	case unknown:
		if name := b.silentService(); name != "" {
			text := "Send a request to " + name + ". If it answers, check its telemetry exporter. If it does not, check its process."
			b.addStep(b.incident.GetServiceIds()[0], knowledge.ServiceView, text)
		}
	case possible, twoCandidates:
		b.setCheck(b.causes[0])
	default:
		b.setMitigation(b.causes[0])
	}
}

// setCheck sets the step that would separate a suspect from its rival, or supply its missing witness.
func (b *builder) setCheck(c *diagnosisv1.Cause) {
	check := c.GetMissingWitness()

	// Without a rival, the first sentence says what is missing, which the reasons show.
	if c.GetOtherSuspectId() == "" {
		_, check = splitSentence(check)
	}

	// The only suspect raises the error in its own code.
	if c.GetFrame() != "" && len(b.causes) == 1 {
		check = "Read the code at " + c.GetFrame() + ". It raises the error."
	}

	// The check of a Kubernetes edit is its revert.
	if c.GetObject() == nil {
		b.addStep(c.GetServiceId(), knowledge.TracesView, check)
	}
}

// setMitigation sets the first step of a cause or, without one, the place in the code or the statement that the facts name.
func (b *builder) setMitigation(c *diagnosisv1.Cause) {
	for _, step := range c.GetSteps() {
		if step.GetText() != c.GetMissingWitness() {
			// The text of a step can end with its command.
			b.addStep(c.GetServiceId(), knowledge.View(step.GetView()), strings.TrimSuffix(step.GetText(), ": "+step.GetCommand()))
			b.addVersions(c)

			if b.view.GetStep() != nil {
				b.view.Step.Command = step.GetCommand()
			}

			return
		}
	}

	switch hotspot := c.GetHotspot(); {
	case c.GetFrame() != "":
		b.addStep(c.GetServiceId(), knowledge.TracesView, "Read the code at "+c.GetFrame()+". It raises the error.")
	case hotspot.GetKind() == "statement" && hotspot.GetDurationDuring() != nil:
		b.addStep(c.GetServiceId(), knowledge.TracesView, "Check the query plan of the slow statement. It is "+hotspot.GetName())
	}
}

// addVersions adds the versions of a faulty deploy to a step that rolls it back.
func (b *builder) addVersions(c *diagnosisv1.Cause) {
	deploy, step := b.changeOf(c), b.view.GetStep()

	if step.GetTitle() == "Roll back "+c.GetService() && deploy.GetPreviousVersion() != "" && deploy.GetVersion() == c.GetVersion() {
		step.Title += " from " + deploy.GetVersion() + " to " + deploy.GetPreviousVersion()
	}
}

// addStep does nothing if text is empty.
func (b *builder) addStep(id string, view knowledge.View, text string) {
	if text == "" {
		return
	}

	e := b.entity(id)

	step := &diagnosisv1.ViewStep{View: string(cmp.Or(view, knowledge.ServiceView)), Entity: e.GetName(), EntityId: e.GetId()}
	step.Title, step.Detail = splitSentence(text)

	b.view.Step = step
}
