package kvlimit

import "time"

// MinLeaseTTL is the minimum TTL of a lease.
const MinLeaseTTL = time.Second

const (
	// MaxLeaseKeys limits the number of keys attached to a lease. When the lease ends, its keys are
	// all deleted at once.
	MaxLeaseKeys = 1 << 17
	// MaxRenewals is how many leases can be renewed in one call.
	MaxRenewals = 1 << 14
	// MaxSessionWrites limits the number of writes that a session (coord.Session) can have in
	// progress. Further writes wait for the oldest write to finish.
	MaxSessionWrites = 1 << 10
	// MaxSessionReadBytes limits the size of the items that a transaction returns, if the
	// transaction writes and runs in a session. It applies instead of [MaxTxnReadBytes], even if
	// the transaction has only one get. The limit is small because the store keeps the result, in
	// case the session resends the transaction.
	MaxSessionReadBytes = 64 << 10
)
