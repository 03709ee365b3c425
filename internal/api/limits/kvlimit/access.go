package kvlimit

// The limits of an access.State.
const (
	// MaxAccessRecords limits the total number of users, roles, tokens and quotas.
	MaxAccessRecords = 10_000
	// MaxAccessNameBytes limits the length of the name of a user, role or group.
	MaxAccessNameBytes = 128
	// MaxRoles limits the number of roles of a user. MaxRules limits the number of rules of a role.
	MaxRoles = 100
	MaxRules = 1000
	// MaxAccessChanges limits the number of changes in one call of kv.Store.ChangeAccess.
	MaxAccessChanges = 1000
)
