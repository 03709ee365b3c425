package diagnosis

import (
	"regexp"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The codes of the problems. They never change.
const (
	MemberDown = "member_down"
	NoMargin   = "no_margin"
	TwoVoters  = "two_voters"
	NoQuorum   = "no_quorum"
	Partition  = "partition"
	RoundTrip  = "round_trip"
	NoStatus   = "no_status"

	NoLeader        = "no_leader"
	ReplicaLagging  = "replica_lagging"
	ReplicaStalled  = "replica_stalled"
	ReplicaFull     = "replica_full"
	ReplicaStopped  = "replica_stopped"
	ReplicaDamaged  = "replica_damaged"
	ReplicaRefuses  = "replica_refuses"
	ReplicaMoving   = "replica_moving"
	StorePaused     = "store_paused"
	RolledBack      = "rolled_back"
	NodeStalled     = "node_stalled"
	Starting        = "starting"
	Joining         = "joining"
	Stopping        = "stopping"
	Drained         = "drained"
	Cloned          = "cloned"
	DirectoryLost   = "directory_lost"
	DirectoryUnsafe = "directory_unsafe"
	DiskLow         = "disk_low"
	DiskSlow        = "disk_slow"
	MemoryLow       = "memory_low"
	MemoryFull      = "memory_full"
	PortFull        = "port_full"
	Certificate     = "certificate"
	Archive         = "archive"
	ClusterSplit    = "cluster_split"
	TooFewVoters    = "too_few_voters"
	Membership      = "membership_settings"
	NoCatalog       = "no_catalog"
	ClockSkew       = "clock_skew"
	LogTimeAhead    = "log_time_ahead"
)

// LowSpace is the fraction of free disk space below which a node reports DiskLow.
const LowSpace = fs.LowSpace

// LowMemory is the fraction of the memory for data above which a node reports MemoryLow.
const LowMemory = 0.75

const memoryAdvice = "delete data, raise the memory limit, or restart the node with the engine pebble; " +
	"see docs/operations/memory.md"

const recoveryPage = "docs/operations/recovery.md"

// nextSteps has the next step for each code whose step does not depend on the cluster.
var nextSteps = map[string]string{
	NoLeader:        "if it lasts, compare the members in ledgerkv member list with the nodes that run",
	ReplicaLagging:  "wait while it makes progress; otherwise check its log, disk and network",
	ReplicaStalled:  "check the node's disk and state machine, save /debug/pprof/goroutine?debug=2, and restart it",
	ReplicaFull:     "free what has run out, and writes resume by themselves; see docs/operations/disk-space.md",
	ReplicaStopped:  `see docs/operations/troubleshooting.md, "A replica has stopped"`,
	ReplicaDamaged:  "check the device; see " + recoveryPage + `, "A file is damaged"`,
	ReplicaRefuses:  "upgrade the node if the cause names a format; otherwise keep its directory, and report a bug",
	ReplicaMoving:   "wait; ledgerkv group list shows where the group's replicas are",
	StorePaused:     "unless this is a trial, run ledgerkv stream resume --all for the store",
	RolledBack:      "keep all other members running; see " + recoveryPage + `, "A node was reset to an older copy"`,
	NodeStalled:     "check the node's disk, and restart the node if it does not resume",
	Starting:        "wait until the node has finished starting",
	Joining:         "wait, unless it names a step or a node that is down; see docs/operations/membership.md",
	Stopping:        "wait until the node has exited, and start it again",
	Drained:         "finish the maintenance, and restart or undrain the node",
	Cloned:          "stop the process that runs on a copy of the node's directory",
	DirectoryLost:   "stop the node; see " + recoveryPage + `, "A node lost its disk"`,
	DirectoryUnsafe: "move the node's directory to a local file system",
	DiskLow:         "free some space, or lower keep_bytes or keep_for",
	DiskSlow:        "check the device, its other users, and its limits, such as a cloud disk's burst credit",
	MemoryLow:       memoryAdvice,
	MemoryFull:      memoryAdvice,
	PortFull:        `find the programs that hold the connections; see docs/reference/limits.md, "Ports"`,
	Certificate:     "renew it; see docs/operations/security/tls.md",
	Archive:         "fix the cause, and the node retries; see docs/operations/backup.md",
	ClusterSplit:    "see " + recoveryPage + `, "Nodes disagree about their cluster"`,
	TooFewVoters:    "add a node, or start the one that is to get the replica; ledgerkv group list shows the voters",
	Membership:      "see docs/operations/membership.md",
	NoCatalog:       "start the members that are down, and reconnect those that are cut off",
	ClockSkew:       "compare the nodes' clocks, and synchronize the one that is wrong",
	LogTimeAhead:    `correct the clocks; see docs/reference/guarantees.md, "Wrong clocks"`,
}

// NextStep returns the next step for a problem that a node finds in itself.
func NextStep(code string) string { return nextSteps[code] }

// Found returns a problem that a node has found in itself, or in its replica of a group. group may be empty.
func Found(code string, severity model.Severity, node, group, cause string) model.Problem {
	p := model.Problem{Code: code, Severity: severity, Nodes: []string{node}, Cause: cause, Next: nextSteps[code]}
	if group != "" {
		p.Groups = []string{group}
	}
	return p
}

// Line returns a problem without its next step as one line, with the first few of its nodes and groups.
func Line(p model.Problem) string {
	var subject []string
	if len(p.Nodes) > 0 {
		subject = append(subject, text.Names(p.Nodes))
	}
	if len(p.Groups) == 1 {
		subject = append(subject, "group "+text.Names(p.Groups))
	} else if len(p.Groups) > 1 {
		subject = append(subject, "groups "+text.Names(p.Groups))
	}
	line := string(p.Severity) + " [" + p.Code + "] "
	if len(subject) > 0 {
		line += strings.Join(subject, ", ") + ": "
	}
	return line + p.Cause
}

var plainWord = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.:-]*$`)

// Argument returns a name for use in a printed command, or the placeholder if a shell or a flag parser could
// interpret the name. Quoting would not do, because the reader's shell is unknown.
func Argument[T ~string](name T, placeholder string) string {
	if plainWord.MatchString(string(name)) {
		return string(name)
	}
	return placeholder
}
