package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/raft"
)

// RestoresAsFounder reports whether Options.Restore can take effect. It can't on a node that only joins, or whose
// settings name no address at which other nodes could reach it.
func (o Options) RestoresAsFounder() bool {
	joins := o.Join || o.Replace != raft.None
	o.SetDefaults()
	return !joins && len(o.FounderAddresses()) > 0
}

// FounderAddresses returns the seeds and the peers' addresses. REQUIRES: SetDefaults.
func (o *Options) FounderAddresses() []string {
	all := slices.Clone(o.Seeds)
	for _, p := range o.Peers {
		address := cmp.Or(p.Address, o.Listen)
		if !o.Join && address != "" && !strings.HasSuffix(address, ":0") {
			all = append(all, address)
		}
	}
	return all
}
