package kvcode

// The values of model.Target, which are stored in the Raft log.
const (
	TargetVersion    = 1
	TargetCreate     = 2
	TargetMod        = 3
	TargetValue      = 4
	TargetLease      = 5
	TargetCount      = 6
	TargetNextOffset = 7
	TargetGeneration = 8
	TargetSeen       = 9
)

// The values of model.Operator, which are stored in the Raft log.
const (
	Equal    = 1
	NotEqual = 2
	Less     = 3
	Greater  = 4
)

// The values of model.LevelKind, which are part of the client protocol.
const (
	LevelLinearizable    = 0
	LevelLocal           = 1
	LevelLease           = 2
	LevelAtLeastIndex    = 3
	LevelAtLeastRevision = 4
	LevelMaxStaleness    = 5
)

// The values of access.Kind, which are stored with each access record.
const (
	AccessUser         = 1
	AccessRole         = 2
	AccessToken        = 3
	AccessQuota        = 4
	AccessUserQuota    = 5
	AccessAuthDisabled = 6
)
