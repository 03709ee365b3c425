package monitor

import (
	"cmp"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Check is one condition for the node to serve.
type Check struct {
	// Name identifies the check in the log and the metrics. It never changes.
	Name string
	// code is that of the problem which a failure causes.
	code string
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
	// localReads is set for a check of the node that also counts where only local reads are asked for, which need no
	// leader. See Unreadable.
	localReads bool
	// advice is set for a warning that a healthy cluster can have for good. /readyz omits it, and still says "ok".
	advice bool
	// unhealthy reports whether a warning of the node also fails /healthz. That is for a danger to the data which all
	// nodes share, so that neither a restart nor taking them out of service would help.
	unhealthy func(*Monitor) bool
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
	{Name: "loops", code: diagnosis.NodeStalled, Level: NeedsRestart, Etcd: "NODE STALLED",
		node: loopsStalled, localReads: true},
	{Name: "stopping", code: diagnosis.Stopping, Level: Unready, Etcd: "STOPPING", node: isStopping, localReads: true},
	{Name: "drained", code: diagnosis.Drained, Level: Unready, Etcd: "DRAINED", node: isDrained, localReads: true},
	{Name: "fenced", code: diagnosis.ClusterSplit, Level: Unready, Etcd: "CLUSTER SPLIT",
		node: isFenced, localReads: true},
	{Name: "opening", code: diagnosis.Starting, Level: Unready, node: isOpening, localReads: true},
	{Name: "group_opening", code: diagnosis.Starting, Level: Unready, Etcd: "REPLAYING LOG", group: isBeingOpened},
	{Name: "recognised", code: diagnosis.Joining, Level: Unready, Etcd: "NOT A MEMBER YET",
		node: notRecognised, localReads: true},
	{Name: "joining", code: diagnosis.Joining, Level: Unready, Etcd: "NOT A MEMBER YET", node: isJoining},
	{Name: "clone", code: diagnosis.Cloned, Level: Unhealthy, Etcd: "NODE CLONED", node: isClone, localReads: true},
	{Name: "directory", code: diagnosis.DirectoryLost, Level: Unhealthy, Etcd: "DIRECTORY LOST",
		node: lostDirectory, localReads: true},
	{Name: "opened", code: diagnosis.ReplicaStopped, Level: Unhealthy, Etcd: "STORE STOPPED", group: notOpened},
	{Name: "stopped", code: diagnosis.ReplicaStopped, Level: NeedsRestart, Etcd: "STORE STOPPED",
		group: hasStopped, cluster: catalogStopped},
	{Name: "state", code: diagnosis.ReplicaDamaged, Level: Unhealthy, Etcd: "STORE STOPPED", group: withoutState},
	{Name: "rollback", code: diagnosis.RolledBack, Level: Unready, Etcd: "REPLICA BEHIND", group: recoversFromLoss},
	{Name: "leader", code: diagnosis.NoLeader, Level: Unready, Etcd: "RAFT NO LEADER", group: withoutLeader},
	{Name: "entries", code: diagnosis.ReplicaRefuses, Level: Unready, Etcd: "REPLICA BEHIND", group: refusesEntries},
	{Name: "behind", code: diagnosis.ReplicaFull, Level: Unready, Etcd: "ALARM NOSPACE", group: fallsBehind},
	{Name: "current", code: diagnosis.ReplicaLagging, Level: Unready, Etcd: "REPLAYING LOG", group: notCaughtUp},
	{Name: "applied", code: diagnosis.ReplicaLagging, Level: Unready, Etcd: "REPLICA BEHIND", group: notApplied},
	{Name: "lag", code: diagnosis.ReplicaLagging, Level: Unready, Etcd: "REPLICA BEHIND", group: notKeepingUp},
	{Name: "links", code: diagnosis.Starting, Level: Unready, Etcd: "CONNECTING", node: awaitsLinks},
	{Name: "first_backup", code: diagnosis.Starting, Level: Unready, Etcd: "NO BACKUP YET", node: lacksFirstBackup},
	{Name: "restore", code: diagnosis.Starting, Level: Unready, node: loadsGroups},
	{Name: "space", code: diagnosis.ReplicaFull, Level: Warning, group: withoutSpace},
	{Name: "memory", code: diagnosis.MemoryFull, Level: Warning, node: memoryFull},
	{Name: "memory_low", code: diagnosis.MemoryLow, Level: Warning, node: memoryLow},
	{Name: "repair", code: diagnosis.ReplicaDamaged, Level: Warning, group: repairProblem},
	{Name: "paused", code: diagnosis.StorePaused, Level: Warning, group: holdsJobsBack},
	{Name: "certificate", code: diagnosis.Certificate, Level: Warning, node: certificateEnds},
	{Name: "archive", code: diagnosis.Archive, Level: Warning, node: archiveFailing, unhealthy: archiveRefuses},
	{Name: "archive_settings", code: diagnosis.Archive, Level: Warning, node: archiveMisconfigured},
	{Name: "archive_load", code: diagnosis.Archive, Level: Warning, node: failsToLoad},
	{Name: "archive_left_out", code: diagnosis.Archive, Level: Warning, node: archiveHasLeftOut, advice: true},
	{Name: "directory_sync", code: diagnosis.DirectoryUnsafe, Level: Warning, node: lacksDirSync},
	{Name: "connections", code: diagnosis.PortFull, Level: Warning, node: portsFull},
	{Name: "split", code: diagnosis.ClusterSplit, Level: Warning, cluster: isSplit},
	{Name: "voters", code: diagnosis.TooFewVoters, Level: Warning, cluster: lacksVoters},
	{Name: "membership", code: diagnosis.Membership, Level: Warning, cluster: membershipWarning, advice: true},
	{Name: "catalog", code: diagnosis.NoCatalog, Level: Warning, cluster: lacksCatalog},
	inTransit,
}

// Finding is the result of a check that failed.
type Finding struct {
	*Check
	// Group is empty if the finding concerns the whole node.
	Group string
	Text  string
	// detail has the code, cause and next step of the problem, where they differ from the check's code and Text.
	detail model.Problem
	// copied is the number of bytes that the present step of a join or restore has copied.
	copied uint64
	// failsHealth is the result of Check.unhealthy.
	failsHealth bool
}

// fails reports whether the finding fails the probe of a level.
func (f *Finding) fails(level Level) bool {
	return f.Level >= level || (level == Unhealthy && f.failsHealth)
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
				found = append(found, m.nodeFinding(c, text))
			}
		}
	}
	established := sync.OnceValue(m.established)
	cluster := sync.OnceValue(m.cluster)
	for _, r := range m.replicas.all() {
		g := r.group.Load()
		wasArriving := r.arriving(g) // It may catch up just after a check has failed.
		f := m.checkGroup(g)
		if f == nil || g.dropped() {
			r.movingSince.Store(nil)
			continue
		}
		if f.Level == Unready && established() && (wasArriving || r.arriving(g) || leaving(g, cluster)) {
			if isPlaced(cluster(), g.ID) && r.noteMoving() < usualMove {
				continue
			}
			f.Check, f.detail = &inTransit, model.Problem{}
		} else if f.Level == Unready && established() && m.lacksPartners(r, g, cluster()) {
			// An earlier check may have found only a consequence.
			f = &Finding{Check: &placedLeader, Group: g.Name, Text: cmp.Or(withoutLeader(m, g), f.Text)}
			m.explain(f, g)
		}
		found = append(found, *f)
	}
	m.startup.observe(found)
	for i := range found {
		m.withholdLastResort(&found[i])
	}
	return found
}

func (m *Monitor) withholdLastResort(f *Finding) {
	m.startup.withholdLastResort(&f.Text, &f.detail.Cause, &f.detail.Next)
}

// GroupProblem returns the first failed check of a group, or nil if all pass or there is no such group.
func (m *Monitor) GroupProblem(name string) *Finding {
	r := m.replicas.named(name)
	if r == nil {
		return nil
	}
	f := m.checkGroup(r.group.Load())
	if f != nil {
		m.withholdLastResort(f)
	}
	return f
}

func (m *Monitor) checkGroup(g *Group) *Finding {
	for i := range checks {
		if c := &checks[i]; c.group != nil {
			if text := c.group(m, g); text != "" {
				f := &Finding{Check: c, Group: g.Name, Text: text}
				m.explain(f, g)
				return f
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

// Problems returns a line for each finding that fails the probe of a level, or nil.
func (m *Monitor) Problems(level Level) []string {
	var lines []string
	for _, f := range m.Findings() {
		if f.fails(level) {
			lines = append(lines, f.String())
		}
	}
	return lines
}
