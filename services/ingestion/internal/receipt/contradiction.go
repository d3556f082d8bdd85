package receipt

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"
)

// minInstances is the smallest cluster in which a majority can identify a suspect.
const minInstances = 3

// Contradiction is a set of conflicting receipts for one batch.
type Contradiction struct {
	Batch Batch
	// Receipts is sorted by instance and digest, with at most two per instance.
	Receipts []Receipt
	// Suspects lists the instances considered faulty, sorted. It is empty for a tie.
	Suspects []string
	// Equivocators lists the suspects that signed two digests.
	Equivocators []string
	// Agreed is the number of votes for the leading digest, out of Known instances. Equivocators
	// have no vote.
	Agreed, Known int
	// First reports whether the receipts agreed before the latest one was added.
	First bool
}

// evaluate compares the receipts of one batch, which include latest, and returns nil if they agree.
// known is the cluster size. Only First depends on the order of arrival.
func evaluate(latest Receipt, receipts []Receipt, known int) *Contradiction {
	if agree(receipts) {
		return nil
	}

	sorted := slices.SortedFunc(slices.Values(receipts), compare)
	earlier := slices.DeleteFunc(receipts, func(r Receipt) bool { return r == latest })
	c := &Contradiction{Batch: latest.Batch, Receipts: sorted, Known: known, First: agree(earlier)}

	votes := map[Digest]int{}
	voters := c.voters()
	var first Digest
	for _, r := range voters {
		votes[r.Digest]++
		if votes[r.Digest] > c.Agreed {
			c.Agreed = votes[r.Digest]
			first = r.Digest
		}
	}

	c.Suspects = slices.Clone(c.Equivocators)
	if c.Known >= minInstances && 2*c.Agreed > c.Known {
		for _, r := range voters {
			if r.Digest != first {
				c.Suspects = append(c.Suspects, r.Instance)
			}
		}
	}
	slices.Sort(c.Suspects)
	return c
}

func agree(receipts []Receipt) bool {
	for _, r := range receipts {
		if r.Digest != receipts[0].Digest {
			return false
		}
	}
	return true
}

// voters returns the receipts of instances that signed one digest, and fills in Equivocators.
func (c *Contradiction) voters() []Receipt {
	var one []Receipt
	for _, r := range c.Receipts {
		switch last := len(one) - 1; {
		case last >= 0 && one[last].Instance == r.Instance:
			one = one[:last]
			c.Equivocators = append(c.Equivocators, r.Instance)
		default:
			one = append(one, r)
		}
	}
	return one
}

// compare orders receipts by instance and then by digest.
func compare(a, b Receipt) int {
	if c := cmp.Compare(a.Instance, b.Instance); c != 0 {
		return c
	}
	return bytes.Compare(a.Digest[:], b.Digest[:])
}

// Instances returns the sorted names of all signers.
func (c *Contradiction) Instances() []string {
	var names []string
	for _, r := range c.Receipts {
		names = append(names, r.Instance)
	}
	return slices.Compact(names)
}

// maxEvidence limits the receipts that Evidence includes.
const maxEvidence = 3

// Evidence formats one signed receipt per digest, for verification by a third party.
func (c *Contradiction) Evidence() string {
	var b strings.Builder
	var included []Digest
	for _, r := range c.Receipts {
		if slices.Contains(included, r.Digest) || len(included) == maxEvidence {
			continue
		}
		if included = append(included, r.Digest); len(included) > 1 {
			b.WriteString("; ")
		}
		fmt.Fprintf(&b, "%s at %s: sha256 %x, signed %s",
			r.Instance, time.Unix(0, r.Time).UTC().Format(time.RFC3339Nano), r.Digest, base64.StdEncoding.EncodeToString(r.Signature[:]))
	}
	return b.String()
}

// String returns a human-readable summary.
func (c *Contradiction) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "batch %d of %s: ", c.Batch.Sequence, c.Batch.Stream)

	for i, r := range c.Receipts {
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%s signed %x", r.Instance, r.Digest[:4])
	}

	switch {
	case len(c.Suspects) == 0:
		b.WriteString("; no majority")
	case len(c.Equivocators) == len(c.Suspects):
		fmt.Fprintf(&b, "; %s signed both", strings.Join(c.Suspects, " and "))
	default:
		fmt.Fprintf(&b, "; %d of %d agree against %s", c.Agreed, c.Known, strings.Join(c.Suspects, " and "))
	}
	return b.String()
}
