package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxSeeds bounds Options.Seeds.
const maxSeeds = 64

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none. Zero values are valid, except that Dir is required.
func (o Options) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	o.SetDefaults()
	if o.Dir == "" {
		fault("Options.Dir is required")
	}
	if len(o.ID) > datadir.MaxNodeIDBytes {
		fault("Options.ID has %d bytes, at most %d are possible", len(o.ID), datadir.MaxNodeIDBytes)
	}
	switch {
	case !o.Join, o.Listen != "", o.Transport != nil:
	case len(o.Seeds) > 0: // SetDefaults may have set Join.
		fault("Options.Seeds needs Options.Listen, where the cluster reaches this node; " +
			"Options.Listen takes host:port, and so does Options.Seeds")
	default:
		fault("Options.Join needs Options.Listen, where the cluster reaches this node")
	}
	if _, err := identity.Parse(o.ClusterID); err != nil {
		fault("Options.ClusterID: %w", err)
	}
	if o.KeepDropped < 0 {
		fault("Options.KeepDropped is %s, expected 0 or more", o.KeepDropped)
	}
	o.validateJoin(fault)
	o.validateRejoin(fault)
	if o.Voters < 0 || o.Voters > catalog.MaxVoters {
		fault("Options.Voters is %d, expected 0 to %d", o.Voters, catalog.MaxVoters)
	}
	if err := catalog.CheckZone(o.Zone); err != nil {
		fault("Options.Zone: %w", err)
	}
	if o.Owners < 1 || o.Owners > 64 {
		fault("Options.Owners is %d, expected 1 to 64", o.Owners)
	}
	if o.TickInterval < time.Millisecond || o.TickInterval > o.HeartbeatInterval {
		fault("Options.TickInterval is %s, expected 1ms to HeartbeatInterval (%s)", o.TickInterval, o.HeartbeatInterval)
	}
	if o.HeartbeatInterval*3 > o.ElectionTimeout {
		fault("Options.HeartbeatInterval is %s, expected at most a third of ElectionTimeout (%s)",
			o.HeartbeatInterval, o.ElectionTimeout)
	}
	if o.LeaderTimeout < o.ElectionTimeout {
		fault("Options.LeaderTimeout is %s, expected at least ElectionTimeout (%s)", o.LeaderTimeout, o.ElectionTimeout)
	}
	if o.CommitTimeout != 0 && o.CommitTimeout < o.ElectionTimeout {
		fault("Options.CommitTimeout is %s, expected at least ElectionTimeout (%s)", o.CommitTimeout, o.ElectionTimeout)
	}
	if o.QuietAfter > 0 && o.QuietAfter < o.HeartbeatInterval {
		fault("Options.QuietAfter is %s, expected at least HeartbeatInterval (%s), or a negative time for never",
			o.QuietAfter, o.HeartbeatInterval)
	}
	if o.ImageBytesPerSecond < MinSnapshotRate {
		fault("Options.ImageBytesPerSecond is %d, expected at least 65536", o.ImageBytesPerSecond)
	}
	if o.ScrubInterval < o.TickInterval {
		fault("Options.ScrubInterval is %s, expected at least TickInterval (%s)", o.ScrubInterval, o.TickInterval)
	}
	seen := map[raft.NodeID]bool{}
	for _, p := range o.Peers {
		switch {
		case p.ID == "" || len(p.ID) > datadir.MaxNodeIDBytes:
			fault("Options.Peers has the id %q, expected 1 to %d bytes", p.ID, datadir.MaxNodeIDBytes)
		case seen[p.ID]:
			fault("Options.Peers names %s twice", p.ID)
		case p.Address == "" && len(o.Peers) > 1:
			fault("Options.Peers has no address for %s", p.ID)
		}
		seen[p.ID] = true
	}
	if !seen[o.ID] {
		fault("Options.Peers does not name this node, %s", o.ID)
	}
	if err := o.TLS.CheckFiles(); err != nil {
		fault("Options.TLS: %w", err)
	}
	return errors.Join(faults...)
}

// validateJoin checks the options for joining. REQUIRES: SetDefaults.
func (o *Options) validateJoin(fault func(format string, args ...any)) {
	if o.AllowJoin && o.Listen == "" && o.Transport == nil {
		fault("Options.AllowJoin needs Options.Listen, where new nodes reach this one")
	}
	if o.Replace != raft.None && (len(o.Seeds) == 0 || o.Replace == o.ID) {
		fault("Options.Replace is %q; it needs Options.Seeds, and this node needs a new ID", o.Replace)
	}
	if o.BootstrapWait < 0 {
		fault("Options.BootstrapWait is %s, expected no negative time", o.BootstrapWait)
	}
	if len(o.Seeds) == 0 {
		return
	}
	if len(o.Seeds) > maxSeeds {
		fault("Options.Seeds has %d addresses, expected at most %d", len(o.Seeds), maxSeeds)
	}
	for _, address := range o.Seeds {
		if _, port, _ := net.SplitHostPort(address); (port == "" && o.Transport == nil) ||
			strings.Contains(address, "=") {
			fault("Options.Seeds has %q, expected a member's peer address as host:port", address)
		}
	}
	if _, ok := o.Transport.(transport.Querier); !ok && o.Transport != nil {
		fault("Options.Seeds needs a Transport that implements transport.Querier")
	}
	if !o.Join && len(o.Peers) == 1 && !slices.Contains(o.Seeds, o.Peers[0].Address) {
		fault("Options.Peers makes %s the first node of a new cluster, but Options.Seeds has only other addresses; "+
			"to join those, set Options.Join or leave Options.Peers empty", o.ID)
	}
}

// validateRejoin checks Options.Rejoin. REQUIRES: SetDefaults.
func (o *Options) validateRejoin(fault func(format string, args ...any)) {
	if !o.Rejoin {
		return
	}
	if len(o.Seeds) == 0 && len(o.Peers) == 1 {
		fault("Options.Rejoin needs other nodes to ask: list them in Options.Peers or Options.Seeds")
	}
	if id := o.ID.WithDirectory(model.UUID{}); len(id) > datadir.MaxNodeIDBytes {
		fault("Options.ID has %d bytes; with Options.Rejoin at most %d are possible",
			len(o.ID), datadir.MaxNodeIDBytes-len(id)+len(o.ID))
	}
	if o.ID.Name() != o.ID {
		fault("Options.ID is %q; with Options.Rejoin, expected the name %q", o.ID, o.ID.Name())
	}
	_, queries := o.Transport.(transport.Querier)
	_, reconnects := o.Transport.(transport.Reconnector)
	if o.Transport != nil && !(queries && reconnects) {
		fault("Options.Rejoin needs a Transport that implements transport.Querier and transport.Reconnector")
	}
}
