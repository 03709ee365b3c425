package config

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// CheckID checks the id of a new node, which can't be changed later.
func CheckID(id string) error {
	if len(id) > maxIDBytes {
		return fmt.Errorf("expected at most %d bytes, found %d", maxIDBytes, len(id))
	}
	return text.CheckName(id)
}

// maxIDBytes is how long the id of a node may be (docs/internals/format/directory.md, "Node file").
const maxIDBytes = 64

// Validate reports every fault at once. REQUIRES: defaults are filled in.
func (c *Config) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf(format, args...)) }
	_, listed := c.peer(c.ID)
	faults = append(faults, c.checkSecurity())
	used := map[string]string{}
	for _, a := range []struct{ name, address string }{
		{"client", c.Client}, {"peer", c.Peer}, {"admin", c.Admin}, {"etcd", c.Etcd},
	} {
		if a.address == "" && a.name == "etcd" {
			continue // the etcd port is off
		}
		if a.address == "" && len(c.Peers) > 0 && !listed && len(c.Seeds) == 0 {
			continue // it would be derived from peers, which lack this node
		}
		if err := checkAddress(a.address); err != nil {
			fault("%s: %w", a.name, err)
		} else if other := used[a.address]; other != "" && len(c.Peers) == 0 { // with peers, checkPeers reports it
			fault("%s: %s is the %s address already", a.name, a.address, other)
		}
		used[a.address] = a.name
	}
	if err := c.Engine.Validate(); err != nil {
		fault("engine: expected %q or %q, found %s", kv.BTree, kv.Pebble, text.Found(string(c.Engine)))
	}
	if _, err := c.Level(); err != nil {
		fault("log_level: expected debug, info, warn or error, found %s", text.Found(c.LogLevel))
	}
	if _, err := identity.Parse(c.ClusterID); err != nil {
		fault("cluster_id: %w", err)
	}
	if c.Voters < 0 || c.Voters > catalog.MaxVoters {
		fault("voters: expected 0 to %d, found %d", catalog.MaxVoters, c.Voters)
	}
	if err := catalog.CheckZone(c.Zone); err != nil {
		fault("zone: %w", err)
	}
	if c.BootstrapWait < 0 {
		fault("bootstrap_wait: expected no negative time, found %v", time.Duration(c.BootstrapWait))
	}
	if c.KeepDropped < 0 {
		fault("keep_dropped: expected no negative time, found %v", time.Duration(c.KeepDropped))
	}
	faults = append(faults, c.checkLogFormat())
	if err := budget.Validate(c.Limits.MemoryBudget); err != nil {
		fault("limits.memory_budget: %w", err)
	}
	if n := c.Limits.MemoryLimit; n != nil && *n < 0 {
		fault("limits.memory_limit: expected a size, or 0 for no limit, found %d", *n)
	}
	if n := c.Limits.ScrubBytesPerSecond; n != nil && *n < 0 {
		fault("limits.scrub_bytes_per_second: expected 0 (never) or more, found %d", *n)
	}
	_, archiveErr := c.Archive.Options()
	faults = append(faults, c.AdminAccess.Validate(c.UsesTLS()), c.checkTimings(), archiveErr)
	faults = append(faults, c.checkEtcdPort()...)
	faults = append(faults, c.checkPeers()...)
	faults = append(faults, c.checkSeeds()...)
	faults = append(faults, c.checkGroups()...)
	return errors.Join(faults...)
}

// Level returns LogLevel as a slog.Level.
func (c *Config) Level() (slog.Level, error) {
	var l slog.Level
	err := l.UnmarshalText([]byte(c.LogLevel))
	return l, err
}

// settingNames translate the names of node.Options to those of this configuration.
var settingNames = strings.NewReplacer(
	"node: Options.ImageBytesPerSecond", "limits.snapshot_bytes_per_second",
	"node: Options.CommitTimeout", "timings.commit",
	"node: Options.TickInterval", "timings.tick",
	"node: Options.HeartbeatInterval", "timings.heartbeat",
	"ElectionTimeout", "timings.election",
	"HeartbeatInterval", "timings.heartbeat")

// checkTimings checks the timings as the node will.
func (c *Config) checkTimings() error {
	opts := node.Options{
		Dir:                 FileName,
		TickInterval:        time.Duration(c.Timings.Tick),
		HeartbeatInterval:   time.Duration(c.Timings.Heartbeat),
		ElectionTimeout:     time.Duration(c.Timings.Election),
		CommitTimeout:       time.Duration(c.Timings.Commit),
		ImageBytesPerSecond: c.Limits.SnapshotBytesPerSecond,
	}
	if err := opts.Validate(); err != nil {
		return errors.New(settingNames.Replace(err.Error()))
	}
	return nil
}

// CheckNames refuses new names with invisible or easily confused characters, as they can't be
// changed later. held is the identity stored in the directory, or nil for a new directory. Its
// names are accepted.
func (c *Config) CheckNames(held *node.Identity) error {
	var faults []error
	check := func(what string, err error) {
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", what, err))
		}
	}
	if c.ID != "" && (held == nil || string(held.Node) != c.ID) {
		check("id", CheckID(c.ID))
	}
	if held == nil || held.Cluster != node.ClusterID(c.Cluster) {
		check("cluster", text.CheckName(c.Cluster))
	}
	for i, g := range c.Groups {
		if held == nil || !slices.ContainsFunc(held.Groups, func(h node.HeldGroup) bool { return h.Name == g.Name }) {
			check(fmt.Sprintf("groups[%d].name", i), text.CheckName(g.Name))
		}
	}
	for i, p := range c.Peers {
		if held == nil {
			check(fmt.Sprintf("peers[%d].id", i), CheckID(p.ID))
		}
	}
	return errors.Join(faults...)
}

func (c *Config) checkSeeds() (faults []error) {
	for i, address := range c.Seeds {
		if err := checkAddress(address); err != nil {
			faults = append(faults, fmt.Errorf("seeds[%d]: %w", i, err))
		}
	}
	if c.Rejoin && len(c.Seeds) == 0 && len(c.Members()) == 1 {
		faults = append(faults, errors.New("rejoin: expected other nodes to ask in peers or seeds, found none"))
	}
	if c.Replace != "" && (len(c.Seeds) == 0 || c.Replace == c.ID) {
		faults = append(faults, fmt.Errorf("replace: a node that replaces %s needs seeds and a new id", c.Replace))
	}
	return faults
}

func (c *Config) checkPeers() []error {
	var faults []error
	if _, ok := c.peer(c.ID); len(c.Peers) > 0 && !ok && len(c.Seeds) == 0 {
		faults = append(faults, fmt.Errorf("peers: expected this node, %s, among them", c.ID))
	}
	used := map[string]string{}
	seen := map[string]bool{}
	for i, p := range c.Peers {
		if p.ID == "" || seen[p.ID] {
			faults = append(faults,
				fmt.Errorf("peers[%d]: expected an id that no other peer has, found %s", i, text.Found(p.ID)))
		}
		seen[p.ID] = true
		for _, a := range []struct{ name, address string }{{"peer", p.Peer}, {"client", p.Client}, {"admin", p.Admin}} {
			if a.address == "" && a.name != "peer" {
				continue // it is derived from the peer address, which must be invalid
			}
			what := fmt.Sprintf("%s of %s", a.name, p.ID)
			if err := checkAddress(a.address); err != nil {
				faults = append(faults, fmt.Errorf("%s: %w", what, err))
			} else if other := used[a.address]; other != "" {
				faults = append(faults, fmt.Errorf("%s: %s is the %s already", what, a.address, other))
			}
			used[a.address] = what
		}
	}
	return faults
}

func (c *Config) checkGroups() []error {
	var faults []error
	ids, names := map[uint64]bool{}, map[string]bool{}
	for i, g := range c.Groups {
		fault := func(format string, args ...any) {
			faults = append(faults, fmt.Errorf("groups[%d]: %s", i, fmt.Sprintf(format, args...)))
		}
		if g.ID == 0 || ids[g.ID] {
			fault("expected an id of at least 1 that no other group has, found %d", g.ID)
		}
		if g.Name == "" || len(g.Name) > 255 || names[g.Name] {
			fault("expected a name of 1 to 255 bytes that no other group has, found %s", text.Found(g.Name))
		}
		if s := g.SegmentSize; s != 0 && (s < 1<<16 || s > 1<<40 || s&(s-1) != 0) {
			fault("segment_size: expected a power of two from 64 KiB to 1 TiB, found %d", s)
		}
		if g.Kind != KindKV && g.Kind != KindLog {
			fault("expected the kind %q or %q, found %s", KindKV, KindLog, text.Found(g.Kind))
		}
		if g.Kind == KindLog && (g.SnapshotBytes != 0 || g.SnapshotCount != 0) {
			fault("expected no snapshot settings for a log, which has no snapshots")
		}
		if g.Kind == KindLog && (g.KeepHistory != 0 || g.HistoryBytes != 0) {
			fault("expected no keep_history for a log group: keep_bytes and keep_for set its retention")
		}
		if g.Kind == KindKV && g.KeepFor != 0 {
			fault("expected no keep_for for a key-value group: keep_bytes sets how much log it keeps before the latest snapshot")
		}
		if g.Kind == KindKV && (len(g.TrimHours) > 0 || g.TrimAnyHourFrom != 0 || g.TrimAnyAgeFrom != 0) {
			fault("expected no trim settings for a key-value group: its snapshots determine what is trimmed")
		}
		for _, h := range g.TrimHours {
			if h < 0 || h > 23 {
				fault("trim_hours: expected hours from 0 to 23, found %d", h)
			}
		}
		for _, share := range []struct {
			key  string
			from float64
		}{{"trim_any_hour_from", g.TrimAnyHourFrom}, {"trim_any_age_from", g.TrimAnyAgeFrom}} {
			if share.from < 0 || share.from > 1 {
				fault("%s: expected a fraction of the disk from 0 to 1, such as 0.85, found %g", share.key, share.from)
			}
		}
		ids[g.ID], names[g.Name] = true, true
	}
	return faults
}

// checkAddress returns an error unless address is host:port with a port that can be dialed.
func checkAddress(address string) error {
	if err := text.CheckAddress(address); err != nil {
		return fmt.Errorf("expected host:port, %w", err)
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return fmt.Errorf("expected host:port, found %s", text.Found(address))
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("expected a port from 1 to 65535 in %q", address)
	}
	return nil
}
