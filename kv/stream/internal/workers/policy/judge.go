package policy

// Result is how an attempt has ended. The numbers are stored.
type Result uint8

// The results of an attempt.
const (
	Succeeded  Result = iota + 1
	Failed            // by the fault of the handler or the message
	Excused           // failed by the fault of the store
	Returned          // not started, or interrupted by a stop
	Unreadable        // not started, because the stream no longer has the message
	Crashed           // the instance has vanished
	Snoozed           // the handler asks to be called again later
	Rejected          // the handler says that no attempt can succeed
)

// Ending describes an attempt that has ended.
type Ending struct {
	Result   Result
	Instance uint64
	// Trial is set if the job was the only suspect in its process.
	Trial bool
	// Interrupted counts the jobs that a crash has ended, and Repeaters those of them that were in a crash before.
	Interrupted, Repeaters int
	// Suspects counts the suspects among them. A trial that another suspect has joined proves nothing.
	Suspects int
}

// Fate is what becomes of a job.
type Fate uint8

// The fates of a job.
const (
	Finish  Fate = iota + 1
	Requeue      // It may run again at once, as if it had not been assigned.
	Snooze       // It runs again when its handler has asked for.
	Restart      // It has used an attempt, and needs no backoff.
	Retry        // It has used an attempt, and waits for its backoff.
	Bury         // It becomes a dead letter.
)

// Judge returns a job's fate after an attempt, and its new history. Only a failure that is the job's own can be its
// last, so a job may get more than maxAttempts.
func Judge(h History, e Ending, maxAttempts int) (Fate, History) {
	switch e.Result {
	case Succeeded:
		return Finish, h
	case Returned, Unreadable:
		return Requeue, h
	case Snoozed:
		return Snooze, History{Attempts: h.Attempts, Tried: h.Tried}
	}
	next := History{Attempts: h.Attempts + 1, Tried: h.tried(e.Instance)}
	guilty := e.Result == Failed
	if e.Result == Crashed {
		next.Crashes = h.Crashes + 1
		next.Among = max(2, e.Repeaters)
		if !e.Trial {
			return Restart, next
		}
		next.Among = 1
		guilty = e.Interrupted == 1
	}
	if e.Result == Rejected || (guilty && next.Attempts >= maxAttempts) {
		return Bury, next
	}
	return Retry, next
}
