package fs

// The open files that a node needs. Connections count as files.
const (
	// baseFiles are the journal, the lock, the log, the ports, and the Go runtime's files.
	baseFiles = 32
	// peerFiles are the connections with a peer: three in each direction, and two that are being
	// replaced.
	peerFiles = 8
	// idleGroupFiles are open for each group. A busy group has busyGroupFiles more: segments that
	// are being written, read and sent, and a snapshot. At most maxBusyGroups are assumed to be
	// busy at a time.
	idleGroupFiles = 3
	busyGroupFiles = 10
	maxBusyGroups  = 16
)

// SpareFiles returns how many files this process may open beyond those that a node with the given
// numbers of peers and groups needs for its disk and its peers. It also returns the process's
// limit. A server that accepts at most spare connections leaves the node the files it needs.
func SpareFiles(peers, groups int) (spare, limit int) {
	limit = MaxFiles()
	needs := baseFiles + peers*peerFiles + groups*idleGroupFiles + min(groups, maxBusyGroups)*busyGroupFiles +
		MaxHandshakes(limit) + EngineFiles(limit)
	return max(0, limit-needs), limit
}

// MaxHandshakes bounds the connections to the peer port that have not identified themselves yet.
func MaxHandshakes(limit int) int { return min(64, max(8, limit/16)) }

// MaxGroups returns how many groups a node can keep open while an operator can still connect, and how many it should
// accept so that there are files left for clients. limit is the result of MaxFiles.
func MaxGroups(limit, peers int) (open, accept int) {
	left := limit - baseFiles - peers*peerFiles
	return left / idleGroupFiles, (left - min(limit/16, 1024)) / idleGroupFiles
}
