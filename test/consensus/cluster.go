//go:build linux

package consensus

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/security/certificate"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/harness/disk"
)

// diskBytes is the size of a voter's disk.
const diskBytes = 256 << 20

// multiGroupCount is the number of Raft groups in every cluster except the first, which has one.
const multiGroupCount = 4

// cluster is a set of voters with their links and disks.
type cluster struct {
	voters  []*voter
	removed []*voter // removed, but still running
	links   *links   // nil without network namespaces
	caps    capabilities

	home, binary, subnet string
	groups               int

	secret  string // of the voters and their clients
	peerTLS *certificate.PeerTLS
}

// capabilities lists the fault types available on this machine.
type capabilities struct{ links, disks bool }

func (c capabilities) supports(k faultKind) bool {
	if k.onLinks() && !c.links {
		return false
	}
	return c.disks || !k.onDisk()
}

// newCluster starts size voters with their data under home. number selects a unique subnet.
func newCluster(home, binary string, number, size int, caps capabilities) (c *cluster, err error) {
	c = &cluster{caps: caps, groups: multiGroupCount}
	if number == 1 {
		c.groups = 1
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()

	c.secret = rand.Text() + rand.Text()
	if c.peerTLS, err = certificate.DerivePeerTLS(c.secret); err != nil {
		return c, err
	}

	c.home, c.binary, c.subnet = home, binary, fmt.Sprintf("127.99.%d", number)
	port := raftPort
	if caps.links {
		if c.links, err = newLinks(number, size); err != nil {
			return c, err
		}

		c.subnet, port = c.links.network.Subnet, relayPort
	}
	var members, rpc []string
	for i := range size {
		members = append(members, fmt.Sprintf("v%d=%s", i, address(c.subnet, i, port)))
		rpc = append(rpc, fmt.Sprintf("v%d=%s", i, address(c.subnet, i, rpcPort)))
	}

	for range size {
		if err := c.add("--sampling-voters", strings.Join(members, ";"), "--sampling-voter-rpc", strings.Join(rpc, ";")); err != nil {
			return c, err
		}
	}
	return c, nil
}

// add starts another voter with additional command-line arguments.
func (c *cluster) add(args ...string) (err error) {
	i := len(c.voters)
	v := &voter{name: fmt.Sprintf("v%d", i), binary: c.binary}
	dir := filepath.Join(c.home, v.name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if c.caps.links {
		v.host = c.links.network.Hosts[i]
	}
	if c.caps.disks {
		if v.disk, err = disk.New(dir, diskBytes); err != nil {
			return err
		}

		dir = v.disk.Dir
	}

	v.args = append([]string{
		"sampling", "--data", filepath.Join(dir, "data"), "--listen", address(c.subnet, i, rpcPort), "--admin", "127.0.0.1:0",
		"--sampling-node", v.name, "--sampling-raft", address(c.subnet, i, raftPort), "--sampling-raft-groups", strconv.Itoa(c.groups),
		"--internal-secret", c.secret,
	}, args...)
	if err := v.connect(address(c.subnet, i, rpcPort), c.peerTLS); err != nil {
		return err
	}

	c.voters = append(c.voters, v)
	return v.start()
}

func (c *cluster) close() error {
	var errs []error
	for _, v := range append(c.removed, c.voters...) {
		errs = append(errs, v.close())
	}
	if c.links != nil {
		errs = append(errs, c.links.close())
	}
	return errors.Join(errs...)
}

// leader returns the index of the voter that claims leadership in the highest term, or 0.
func (c *cluster) leader(ctx context.Context) int {
	best, term := 0, uint64(0)
	for i, v := range c.voters {
		callCtx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		got, err := v.GetCluster(callCtx, &samplingv1.GetClusterRequest{})
		cancel()
		if err == nil && got.GetLeaderId() == v.name && got.GetTerm() > term {
			best, term = i, got.GetTerm()
		}
	}
	return best
}

// resolve returns the indexes of the voters that currently match a target.
func (c *cluster) resolve(ctx context.Context, v target) []int {
	if v == everyone {
		all := make([]int, len(c.voters))
		for i := range all {
			all[i] = i
		}
		return all
	}

	at := c.leader(ctx)
	if v == follower {
		at = (at + 1) % len(c.voters)
	}
	return []int{at}
}

// writeLogs writes the output of every voter process to dir.
func (c *cluster) writeLogs(dir string) error {
	var errs []error
	for _, v := range append(c.removed, c.voters...) {
		var output strings.Builder
		for i, process := range v.processes {
			fmt.Fprintf(&output, "start %d, process %d\n%s", i+1, process.PID(), process.Output())
		}

		errs = append(errs, os.WriteFile(filepath.Join(dir, v.name+".log"), []byte(output.String()), 0o600))
	}
	return errors.Join(errs...)
}
