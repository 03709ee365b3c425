package config

import "time"

const (
	// QueryTimeouts is how many ElectionTimeouts a member may take to answer.
	QueryTimeouts = 4
	// QuickRounds is how many rounds without progress run at the HeartbeatInterval. Later rounds
	// are two ElectionTimeouts apart.
	QuickRounds = 20
	// UsualJoinTime is how long a node joins before it logs what it waits for. The steps of a normal start sound
	// like failures, and their advice would do harm.
	UsualJoinTime = 5 * time.Second
)

// LostAfterTimeouts is how many ElectionTimeouts a member must be silent to count as lost.
const LostAfterTimeouts = 10
