package replica

import (
	"errors"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// provisioner is the loop that prepares zero-filled space ahead of need, so that no write of the
// log ever meets a full disk or has to grow a file.
type provisioner struct {
	node *Runtime
	loop *loop.Loop
	work *loop.Worklist[*Replica]
}

func newProvisioner(n *Runtime) *provisioner {
	p := &provisioner{node: n}
	p.loop = n.AddLoop("provisioner", process.DeviceStep, p.turn)
	p.work = newWorklistFor(provisionerStage, p.loop)
	return p
}

func (p *provisioner) turn() (more bool) {
	p.node.directoryWatch.checkIfDue(p.node)
	p.node.saveRuns()
	p.node.Links.ShareSpaceIfDue()
	var withoutSpace []*Replica
	for _, r := range p.work.Take() {
		if r.Failed() {
			continue
		}
		unfinished, full := r.provision.turn()
		p.loop.Step()
		if full {
			withoutSpace = append(withoutSpace, r)
		}
		more = more || unfinished
	}
	if len(withoutSpace) > 0 && p.removeSpares() {
		for _, r := range withoutSpace {
			p.work.Add(r)
		}
	}
	return more
}

// provisionState prepares space for one group's log and removes its unneeded files. Provisioner.
type provisionState struct {
	r      *Replica
	ledger *ledger.Ledger

	shortage spaceWatch
	ages     agesFile
	// sparesUnused asks for the removal of the spare segments. Raft loop to provisioner.
	sparesUnused atomic.Bool
	// diskUseUnknown: the last attempt to measure the disk failed. cleanupFailed: files that the log no
	// longer needs could not be removed the last time.
	diskUseUnknown, cleanupFailed bool
}

// turn does one piece of work. It reports whether more is left, and whether the disk was full.
func (p *provisionState) turn() (more, full bool) {
	r := p.r
	if _, ok := (&Group{r}).Machine().(statemachine.Releaser); ok {
		p.ledger.KeepHeadroom()
	}
	unfinished, err := p.ledger.Provision()
	full = errors.Is(err, fs.ErrNoSpace)
	if r.space.full.Swap(full) && !full {
		r.writes.Wake() // it has kept the write that ran out of space
	}
	lacksSpace := p.shortage.observe(r.Node.Opts.Clock.Monotonic(), full || r.space.writeBlocked.Load())
	lacked := r.space.lacking.Swap(lacksSpace)
	if lacked || lacksSpace {
		r.tell(fitnessChanged{})
	}
	if lacksSpace && !lacked {
		r.Node.events.Changed() // It may have dropped groups to delete.
	}
	if failed := (*ledger.FailedError)(nil); errors.As(err, &failed) {
		r.fail(err)
		return false, full
	}
	if cleanupFailed := err != nil && !full; cleanupFailed != p.cleanupFailed {
		p.cleanupFailed = cleanupFailed
		if cleanupFailed {
			r.Log.Warn("could not clean up the log's files; retrying after the next write", "err", err)
		}
	}
	p.ages.write()
	if r.reliefNeedsSnapshot() { // No further entry may come to wake the applier.
		r.Node.applier.work.add(r)
	}
	if p.sparesUnused.Swap(false) || r.snapshots.shrunk() || r.relieving() {
		p.ledger.RemoveSpares()
	}
	if unfinished {
		r.Node.provisioner.work.Add(r)
	} else if r.space.useWanted.Swap(false) {
		p.measureDisk()
	}
	if r.progress.throttled.Load() {
		r.raftLoop.work.Add(r)
	}
	return unfinished, full
}

// removeSpares removes the segment files that the groups keep for reuse, and reports whether there
// were any. An idle group would never notice the full disk itself.
func (p *provisioner) removeSpares() (removed bool) {
	for _, r := range p.node.Replicas() {
		if r.closing.requested.Load() {
			continue
		}
		removed = r.Ledger.RemoveSpares() || removed
		p.loop.Step()
	}
	return removed
}

// retry wakes the provisioner for the groups that ran out of space. Ticker.
func (p *provisioner) retry() {
	for _, r := range p.node.Replicas() {
		if r.space.full.Load() {
			p.work.Add(r)
		}
	}
}
