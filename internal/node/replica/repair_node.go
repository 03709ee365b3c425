package replica

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/scrubber"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// repairOwnFile repairs the damage that checkJournal or CheckNodeFile has found. Only a running node
// knows what these files held. Scrubber.
func (x *repairer) repairOwnFile(damage error) {
	n := x.node
	if errors.Is(damage, fs.ErrNotExist) || n.DirectoryLost() != nil {
		return // The whole directory may have been moved or replaced.
	}
	if errors.As(damage, new(*ledger.CorruptionError)) {
		n.snapshots.tell(journalDamaged{damage})
		return
	}
	err := n.records.RewriteNodeFile()
	n.snapshots.tell(nodeFileRewritten{damage, err})
}

// finishOwnFile reports the outcome of repairOwnFile. Snapshots loop.
func (x *repairer) finishOwnFile(damage, err error) {
	n := x.node
	if err != nil {
		n.Opts.Logger.Error("the repair is tried again in the scrubber's next pass", "damage", damage, "err", err)
		return
	}
	n.scrubber.Damage.Forget(nil, scrubber.PlaceOf(damage))
	for _, r := range n.DataReplicas() {
		n.reportRepair(r.opts.HeldGroup(), model.RepairedLog)
	}
}
