package monitor

import (
	"cmp"
	"sync"

	"github.com/ledgerkv/ledgerkv/node"
)

// Check is one condition for the node to serve.
type Check struct {
	// Name identifies the check in the log and the metrics. It never changes.
	Name string
	// Level is how serious a failure is.
	Level Level
	// Etcd is the reason that the etcd port reports when the check fails. The port ignores a check of
	// the node that has none.
	Etcd string
	// node checks the node, and group checks one of its groups. Each returns what is wrong and what
	// to do, or "". The result of group continues the text "group NAME ". Neither blocks.
	node  func(*Monitor) string
	group func(*Monitor, *Group) string
	// cluster is like node, for a warning about the whole cluster.
	cluster func(*Monitor, *node.Cluster) string
	// advice is set for a warning that a healthy cluster can have for good. /readyz omits it, and still says "ok".
	advice bool
}

// Level is how serious a finding is. Each level fails the probes of the lower ones, too.
type Level uint8

const (
	// Warning is reported, and the node still counts as ready.
	Warning Level = iota
	// Unready fails /readyz.
	Unready
	// Unhealthy does not resolve by itself, and fails /healthz.
	Unhealthy
	// NeedsRestart may be fixed by a restart, and fails /livez. A damaged log is not of this kind: the
	// node's other groups continue without it.
	NeedsRestart
)

// checks are in order of cause and effect: for each group only the first that fails is reported.
var checks = []Check{
	{Name: "loops", Level: NeedsRestart, Etcd: "NODE STALLED", node: loopsStalled},
	{Name: "stopping", Level: Unready, Etcd: "STOPPING", node: isStopping},
	{Name: "drained", Level: Unready, Etcd: "DRAINED", node: isDrained},
	{Name: "opening", Level: Unready, node: isOpening},
	{Name: "group_opening", Level: Unready, Etcd: "REPLAYING LOG", group: isBeingOpened},
	{Name: "recognised", Level: Unready, Etcd: "NOT A MEMBER YET", node: notRecognised},
	{Name: "joining", Level: Unready, Etcd: "NOT A MEMBER YET", node: isJoining},
	{Name: "clone", Level: Unhealthy, Etcd: "NODE CLONED", node: isClone},
	{Name: "directory", Level: Unhealthy, Etcd: "DIRECTORY LOST", node: lostDirectory},
	{Name: "opened", Level: Unhealthy, Etcd: "STORE STOPPED", group: notOpened},
	{Name: "stopped", Level: NeedsRestart, Etcd: "STORE STOPPED", group: hasStopped, cluster: catalogStopped},
	{Name: "state", Level: Unhealthy, Etcd: "STORE STOPPED", group: withoutState},
	{Name: "rollback", Level: Unready, Etcd: "REPLICA BEHIND", group: recoversFromLoss},
	{Name: "leader", Level: Unready, Etcd: "RAFT NO LEADER", group: withoutLeader},
	{Name: "entries", Level: Unready, Etcd: "REPLICA BEHIND", group: refusesEntries},
	{Name: "behind", Level: Unready, Etcd: "ALARM NOSPACE", group: fallsBehind},
	{Name: "current", Level: Unready, Etcd: "REPLAYING LOG", group: notCaughtUp},
	{Name: "applied", Level: Unready, Etcd: "REPLICA BEHIND", group: notApplied},
	{Name: "lag", Level: Unready, Etcd: "REPLICA BEHIND", group: notKeepingUp},
	{Name: "space", Level: Warning, group: withoutSpace},
	{Name: "repair", Level: Warning, group: repairProblem},
	{Name: "certificate", Level: Warning, node: certificateEnds},
	{Name: "archive", Level: Warning, node: archiveFailing},
	{Name: "archive_settings", Level: Warning, node: archiveMisconfigured},
	{Name: "directory_sync", Level: Warning, node: lacksDirSync},
	{Name: "split", Level: Warning, cluster: isSplit},
	{Name: "voters", Level: Warning, cluster: lacksVoters},
	{Name: "membership", Level: Warning, cluster: membershipWarning, advice: true},
	{Name: "catalog", Level: Warning, cluster: lacksCatalog},
	inTransit,
}

// Finding is the result of a check that failed.
type Finding struct {
	*Check
	// Group is empty if the finding concerns the whole node.
	Group string
	Text  string
}

// String returns the text with the name of the group.
func (f *Finding) String() string {
	if f.Group == "" {
		return f.Text
	}
	return "group " + f.Group + " " + f.Text
}

// Findings runs all checks. It does not block.
func (m *Monitor) Findings() []Finding {
	return append(m.ownFindings(), m.clusterFindings(m.cluster())...)
}

// ownFindings runs the checks of the node and its groups.
func (m *Monitor) ownFindings() []Finding {
	var found []Finding
	for i := range checks {
		if c := &checks[i]; c.node != nil {
			if text := c.node(m); text != "" {
				found = append(found, Finding{Check: c, Text: text})
			}
		}
	}
	established := sync.OnceValue(m.established)
	cluster := sync.OnceValue(m.cluster)
	for _, r := range m.replicas.all() {
		g := r.group.Load()
		f := m.checkGroup(g)
		if f == nil || g.dropped() {
			continue
		}
		if f.Level == Unready && established() && (r.arriving(g) || leaving(g, cluster)) {
			f.Check = &inTransit
		} else if f.Level == Unready && established() && m.lacksPartners(r, g, cluster()) {
			f.Check = &placedLeader
			f.Text = cmp.Or(withoutLeader(m, g), f.Text) // An earlier check may have found only a consequence.
		}
		found = append(found, *f)
	}
	return found
}

// GroupProblem returns the first failed check of a group, or nil if all pass or there is no such group.
func (m *Monitor) GroupProblem(name string) *Finding {
	r := m.replicas.named(name)
	if r == nil {
		return nil
	}
	return m.checkGroup(r.group.Load())
}

func (m *Monitor) checkGroup(g *Group) *Finding {
	for i := range checks {
		if c := &checks[i]; c.group != nil {
			if text := c.group(m, g); text != "" {
				return &Finding{Check: c, Group: g.Name, Text: text}
			}
		}
	}
	return nil
}

// EtcdProblem returns, in etcd's terms, a failed check of at least the given level, or "". It checks
// one group and the node. Other groups don't count, even while they are being opened.
func (m *Monitor) EtcdProblem(group string, level Level) string {
	if f := m.GroupProblem(group); f != nil && f.Level >= level {
		return f.Etcd
	}
	for i := range checks {
		if c := &checks[i]; c.node != nil && c.Etcd != "" && c.Level >= level && c.node(m) != "" {
			return c.Etcd
		}
	}
	return ""
}

// Problems returns a line for each finding of at least the given level, or nil.
func (m *Monitor) Problems(level Level) []string {
	var lines []string
	for _, f := range m.Findings() {
		if f.Level >= level {
			lines = append(lines, f.String())
		}
	}
	return lines
}
