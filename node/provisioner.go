package node

import (
	"errors"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// provisioner is the loop that prepares zero-filled space ahead of need, so that no write of the
// log ever meets a full disk or has to grow a file.
type provisioner struct {
	node *Node
	loop *Loop
	work worklist
}

func newProvisioner(n *Node) *provisioner {
	p := &provisioner{node: n}
	p.loop = n.newLoop("provisioner", deviceStep, p.turn)
	p.work = worklist{stage: provisionerStage, loop: p.loop}
	return p
}

func (p *provisioner) turn() (more bool) {
	p.node.directoryWatch.checkIfDue(p.node)
	p.node.runs.saveIfDue()
	p.node.peers.shareSpaceIfDue()
	var withoutSpace []*replica
	for _, r := range p.work.take() {
		if r.failed() {
			continue
		}
		unfinished, full := r.provision.turn()
		p.loop.step()
		if full {
			withoutSpace = append(withoutSpace, r)
		}
		more = more || unfinished
	}
	if len(withoutSpace) > 0 && p.removeSpares() {
		for _, r := range withoutSpace {
			p.work.add(r)
		}
	}
	return more
}

// provisionState prepares space for one group's log and removes its unneeded files. Provisioner.
type provisionState struct {
	r      *replica
	ledger *ledger.Ledger

	shortage spaceWatch
	ages     agesFile
	// sparesUnused asks for the removal of the spare segments. Owner to provisioner.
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
		r.node.syncer.work.add(r) // it has kept the write that ran out of space
	}
	lacksSpace := p.shortage.observe(r.node.opts.Clock.Monotonic(), full || r.space.writeBlocked.Load())
	lacked := r.space.lacking.Swap(lacksSpace)
	if lacked || lacksSpace {
		r.runOnOwner((*driver).reportDisk)
	}
	if lacksSpace && !lacked {
		r.node.catalog.loop.notify() // It may have dropped groups to delete.
	}
	if failed := (*ledger.FailedError)(nil); errors.As(err, &failed) {
		r.fail(err)
		return false, full
	}
	if cleanupFailed := err != nil && !full; cleanupFailed != p.cleanupFailed {
		p.cleanupFailed = cleanupFailed
		if cleanupFailed {
			r.log.Warn("could not clean up the log's files; retrying after the next write", "err", err)
		}
	}
	p.ages.write()
	if r.reliefNeedsSnapshot() { // No further entry may come to wake the applier.
		r.node.applier.work.add(r)
	}
	if p.sparesUnused.Swap(false) || r.snapshots.shrunk() || r.relieving() {
		p.ledger.RemoveSpares()
	}
	if unfinished {
		r.node.provisioner.work.add(r)
	} else if r.space.useWanted.Swap(false) {
		p.measureDisk()
	}
	if r.progress.throttled.Load() {
		r.owner.work.add(r)
	}
	return unfinished, full
}

// removeSpares removes the segment files that the groups keep for reuse, and reports whether there
// were any. An idle group would never notice the full disk itself.
func (p *provisioner) removeSpares() (removed bool) {
	for _, r := range p.node.replicas() {
		if r.closing.requested.Load() {
			continue
		}
		removed = r.ledger.RemoveSpares() || removed
		p.loop.step()
	}
	return removed
}

// retry wakes the provisioner for the groups that ran out of space. Ticker.
func (p *provisioner) retry() {
	for _, r := range p.node.replicas() {
		if r.space.full.Load() {
			p.work.add(r)
		}
	}
}
