package fs

// The open files that a node needs. Connections count as files.
const (
	// baseFiles are the journal, the lock, the log, the ports, and what the runtime takes.
	baseFiles = 32
	// peerFiles are the connections with a peer: three in each direction, and two that are being
	// replaced.
	peerFiles = 8
	// idleGroupFiles are open for each group. busyGroupFiles more are open for a group at work:
	// segments that are written, read and sent, and a snapshot. At most maxBusyGroups are taken to be
	// at work at a time.
	idleGroupFiles = 3
	busyGroupFiles = 10
	maxBusyGroups  = 16
)

// SpareFiles tells how many files this process may open beside those that a node with so many peers
// and groups needs for its disk and its peers, and the process's limit. A server that accepts at
// most spare connections leaves the node the files it needs.
func SpareFiles(peers, groups int) (spare, limit int) {
	limit = MaxFiles()
	needs := baseFiles + peers*peerFiles + groups*idleGroupFiles + min(groups, maxBusyGroups)*busyGroupFiles +
		MaxHandshakes(limit) + EngineFiles(limit)
	return max(0, limit-needs), limit
}

// MaxHandshakes bounds the connections to the peer port that have not identified themselves yet.
func MaxHandshakes(limit int) int { return min(64, max(8, limit/16)) }
