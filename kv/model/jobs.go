package model

import "time"

// JobReport tells a store's metrics about jobs that have ended. Package stream sends it; see [DB].
type JobReport struct {
	// Consumer is the name of the workers, the consumer or, if Periodic is set, the periodic job.
	Stream, Consumer string
	Periodic         bool
	// Runs has up to 4,096 elements.
	Runs []JobRun
}

// JobRun is an attempt at a job, or at each job of a batch.
type JobRun struct {
	// Outcome is "ok", "failed", "snoozed" or "interrupted".
	Outcome string
	// Jobs is the size of the batch, 1 to 16,384.
	Jobs int
	// Ran is how long a job took, and Waited how long it had been due at its start. Neither is negative.
	Ran, Waited time.Duration
}
