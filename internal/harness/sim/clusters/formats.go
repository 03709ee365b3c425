package clusters

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

// No operator raises an entry format here. So a group may exceed the base format only if a cluster was formed with it,
// and no founder ran the previous release. A restore must keep the format of the backup.

// PackFormat, MayPack and AppendPack make a node choose the machine's first format as it does for a store. No write is
// packed.
func (*machine) PackFormat() uint32                 { return datadir.HighestFormat }
func (*machine) MayPack([]byte) bool                { return false }
func (*machine) AppendPack([]byte, [][]byte) []byte { panic("clusters: no write may be packed") }

// drawOlderFounder gives one founder the previous release in half of the plans. upgradeFounders ends that.
func (w *world) drawOlderFounder() {
	if w.plan.Seed/4%2 == 0 {
		return
	}
	c := w.main
	c.hosts[w.plan.Seed%uint64(len(c.hosts))].settings.Format = datadir.BaseFormat
	c.hadOlderFounder = true
}

// upgradeFounders lets every founder run this release from its next start on.
func (w *world) upgradeFounders() {
	for _, h := range w.main.hosts {
		h.settings.Format = 0
	}
}

// checkFormat checks the format at the end of a leader's log, committed or not.
func (h *host) checkFormat(r *replica.Group, g *group) {
	format := r.Ledger().Format()
	switch {
	case format <= datadir.BaseFormat:
	case g.dropping: // It stops counting as declared once its name is reused.
	case !g.declared:
		violate("%v has format %d in group %q, which was created at run time", h, format, g.Name)
	case g.restoredFormat != 0 && format > g.restoredFormat:
		violate("%v has format %d in group %q, which was restored in format %d", h, format, g.Name, g.restoredFormat)
	case h.cluster.hadOlderFounder:
		violate("%v has format %d in group %q, and a founder has run the previous release", h, format, g.Name)
	default:
		h.world.reached[formedAtHighest]++
	}
}
