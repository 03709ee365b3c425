package data

import "github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"

// KeyVerbs returns the commands for keys, leases and locks.
func KeyVerbs() []cli.Verb {
	return []cli.Verb{
		putVerb(), getVerb(), delVerb(), rangeVerb(),
		watchVerb(), txnVerb(), casVerb(),
		leaseGrantVerb(), leaseKeepaliveVerb(), leaseRevokeVerb(), leaseListVerb(), lockVerb(),
		locksVerb(), prefixesVerb(), topVerb(), compactVerb(),
		tableListVerb(), tableGetVerb(), tableRowsVerb(),
	}
}

// StreamVerbs returns the commands for streams and logs, and bench.
func StreamVerbs() []cli.Verb {
	return []cli.Verb{
		streamAppendVerb(), streamTailVerb(), streamListVerb(), streamInfoVerb(), streamRetentionVerb(),
		streamTrimVerb(), streamDeleteVerb(), streamConsumersVerb(), streamSeekVerb(), streamForgetVerb(),
		streamJobsVerb(), streamRetryVerb(), streamCancelVerb(), streamPauseVerb(), streamResumeVerb(),
		streamDeadVerb(), streamResendVerb(), streamDiscardVerb(), streamRekeyVerb(), streamPeriodicVerb(),
		logAppendVerb(), logGetVerb(), logTailVerb(), benchVerb(),
	}
}
