package node

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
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
	var withoutSpace []*replica
	for _, r := range p.work.take() {
		if r.failed() {
			continue
		}
		unfinished, err := r.ledger.Provision()
		p.loop.step()
		full := errors.Is(err, fs.ErrNoSpace)
		if full {
			withoutSpace = append(withoutSpace, r)
		}
		if r.diskFull.Swap(full) && !full {
			p.node.syncer.work.add(r) // it has kept what found no space
		}
		lacksSpace := r.spaceWatch.observe(p.node.opts.Clock.Monotonic(), full || r.writeBlocked.Load())
		if r.lacksSpace.Swap(lacksSpace) != lacksSpace || lacksSpace {
			r.runOnOwner((*replica).reportDisk)
		}
		if failed := (*ledger.FailedError)(nil); errors.As(err, &failed) {
			r.fail(err)
			continue
		}
		if cleanupFailed := err != nil && !full; cleanupFailed != r.cleanupFailed {
			if r.cleanupFailed = cleanupFailed; cleanupFailed {
				r.log.Warn("could not tidy up the log; it is tried again after the next write", "err", err)
			}
		}
		r.writeAges()
		if unfinished {
			p.work.add(r)
			more = true
		} else if r.diskUseWanted.Swap(false) {
			r.measureDisk()
		}
		if r.throttled.Load() {
			r.owner.work.add(r)
		}
	}
	if len(withoutSpace) > 0 && p.removeSpares() {
		for _, r := range withoutSpace {
			p.work.add(r)
		}
	}
	return more
}

// removeSpares removes the segment files that the groups keep to write again, and reports whether
// there were any. An idle group never meets the full disk itself.
func (p *provisioner) removeSpares() (removed bool) {
	for _, r := range p.node.replicas() {
		removed = r.ledger.RemoveSpares() || removed
		p.loop.step()
	}
	return removed
}

// retry looks again at the groups that met a full disk. Ticker.
func (p *provisioner) retry() {
	for _, r := range p.node.replicas() {
		if r.diskFull.Load() {
			p.work.add(r)
		}
	}
}
