package event

import (
	"cmp"
	"fmt"
	"time"

	"github.com/triflow/triflow/internal/phrase"
)

const (
	// LateDelay is the delay of detection or of delivery from which a message is marked as late. It doubles the usual time from a
	// fault to its page.
	LateDelay = 30 * time.Second
	// LateLabel precedes the description of a Delay in a message.
	LateLabel = "Late"
)

// Delay says how late an event is. It is zero for an event that is on time.
type Delay struct {
	// DelaySeconds is the whole delay.
	DelaySeconds int64 `json:"delaySeconds,omitempty"`
	// DeliveryDelaySeconds is the part of DelaySeconds in which the event waited for its delivery.
	// For the rest, Triflow was behind its telemetry.
	DeliveryDelaySeconds int64 `json:"deliveryDelaySeconds,omitempty"`
}

// DelayAt returns the delay of e if it is delivered at now. A wait below LateDelay does not count.
func (e Event) DelayAt(now time.Time) Delay {
	wait := now.Sub(cmp.Or(e.CreateTime, e.Time))
	if wait < LateDelay {
		return e.Delay
	}

	waitSeconds := int64(wait / time.Second)

	return Delay{DelaySeconds: e.detectionSeconds() + waitSeconds, DeliveryDelaySeconds: waitSeconds}
}

func (d Delay) detectionSeconds() int64 { return d.DelaySeconds - d.DeliveryDelaySeconds }

// Describe returns a sentence for each part of d, or "".
func (d Delay) Describe() string {
	var detection, delivery string

	if seconds := d.detectionSeconds(); seconds > 0 {
		detection = fmt.Sprintf("Triflow was %v behind its telemetry.", time.Duration(seconds)*time.Second)
	}
	if seconds := d.DeliveryDelaySeconds; seconds > 0 {
		delivery = fmt.Sprintf("Delivery took %v.", time.Duration(seconds)*time.Second)
	}

	return phrase.Join(" ", detection, delivery)
}
