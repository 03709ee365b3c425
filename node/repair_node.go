package node

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// repairOwnFile repairs the damage that checkJournal or checkNodeFile has found. Only a running node
// knows what these files held. Scrubber.
func (x *repairer) repairOwnFile(damage error) {
	n := x.node
	if errors.Is(damage, fs.ErrNotExist) || n.DirectoryLost() != nil {
		return // The whole directory may have been moved or replaced.
	}
	if errors.As(damage, new(*ledger.CorruptionError)) {
		n.snapshots.runOnLoop(func() { x.finishOwnFile(damage, n.files.Repair()) })
		return
	}
	err := n.identity.rewriteNodeFile()
	n.snapshots.runOnLoop(func() { x.finishOwnFile(damage, err) })
}

func (ni *nodeIdentity) rewriteNodeFile() error {
	n := ni.node
	ni.mu.Lock()
	defer ni.mu.Unlock()
	if found, err := ReadIdentity(n.opts.FS, n.opts.Dir); err == nil && found.Directory != n.directory {
		return errors.New("the node file is that of another directory")
	}
	return ni.stored.save(n.opts.FS, n.opts.Dir)
}

// finishOwnFile reports the outcome of repairOwnFile. Snapshots loop.
func (x *repairer) finishOwnFile(damage, err error) {
	n := x.node
	if err != nil {
		n.opts.Logger.Error("the repair is tried again in the scrubber's next pass", "damage", damage, "err", err)
		return
	}
	n.scrubber.damage.forget(nil, placeOf(damage))
	for _, r := range n.dataReplicas() {
		n.reportRepair(r.opts.heldGroup(), RepairedLog)
	}
}
