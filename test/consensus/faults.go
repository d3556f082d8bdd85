//go:build linux

package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/triflow/triflow/test/harness/program"
)

// inject runs the faults in sequence until ctx ends and calls fired for each that took effect. A
// started fault is always reverted.
func (c *cluster) inject(ctx context.Context, faults []fault, fired func(fault)) error {
	for _, f := range faults {
		if !c.caps.supports(f.kind) {
			continue
		}
		if program.Sleep(ctx, f.delay) != nil {
			return nil
		}

		hosts := c.resolve(ctx, f.target)
		var err error
		affected := true
		if f.kind.onLinks() {
			affected, err = c.breakLinks(ctx, f, hosts)
		} else {
			err = c.breakVoters(ctx, f, hosts)
		}
		if err != nil {
			return fmt.Errorf("%v: %w", f, err)
		}
		if affected {
			fired(f)
		}
	}
	return nil
}

// breakLinks reports whether any traffic was dropped or delayed, which requires running voters.
func (c *cluster) breakLinks(ctx context.Context, f fault, hosts []int) (affected bool, err error) {
	err = c.links.inject(f.kind, hosts)
	_ = program.Sleep(ctx, f.duration) // returns early when the run ends
	lost, failed := c.links.heal()
	return lost > 0, errors.Join(err, failed)
}

// step is applied to all target voters before the next step starts.
type step func(*voter) error

// breakVoters injects a process or disk fault, waits and reverts it.
func (c *cluster) breakVoters(ctx context.Context, f fault, hosts []int) error {
	do := func(steps ...step) error {
		for _, s := range steps {
			for _, i := range hosts {
				if err := s(c.voters[i]); err != nil {
					return fmt.Errorf("%s: %w", c.voters[i].name, err)
				}
			}
		}
		return nil
	}
	begin, end := f.steps()
	err := do(begin...)
	_ = program.Sleep(ctx, f.duration) // returns early when the run ends
	return errors.Join(err, do(end...))
}

func (f fault) steps() (begin, end []step) {
	sigkill, start, revive := func(v *voter) error { return v.Kill() }, (*voter).start, (*voter).restartIfExited
	repair := func(v *voter) error { return v.disk.Remount() }
	switch f.kind {
	case kill:
		return []step{sigkill}, []step{start}
	case restart:
		return []step{(*voter).stop}, []step{start}
	case pause:
		return []step{(*voter).halt}, []step{(*voter).resume}
	case powerLoss: // halt first, so that syncs after the power loss are never acknowledged
		cut := func(v *voter) error { return v.disk.CutPower() }
		return []step{(*voter).halt, cut, sigkill}, []step{repair, start}
	case diskError:
		return []step{func(v *voter) error { return v.disk.FailIO() }}, []step{sigkill, repair, start}
	case diskFull:
		return []step{func(v *voter) error { return v.disk.Fill() }, sigkill, start}, []step{func(v *voter) error { return v.disk.Free() }, revive}
	case diskStall:
		return []step{func(v *voter) error { return v.disk.Freeze() }}, []step{func(v *voter) error { return v.disk.Thaw() }, revive}
	default:
		panic(fmt.Sprintf("%v is not a voter fault", f.kind))
	}
}
