package rows

import (
	"errors"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A row with a TTL has a deadline and a lease. The deadline is a wall-clock time, and only hides the
// row. The lease counts the time that the store has been running, and deletes the row. So downtime
// does not prolong a TTL, and a wrong clock deletes nothing, although it lets Create replace the row.
// A Deadline is different: only the writer's clock can turn it into a TTL.

// expires reports whether the options set a deadline, directly or by a TTL.
func (o PutOptions) expires() bool { return o.TTL != 0 || !o.Deadline.IsZero() }

// hasExpired reports whether the options set a deadline that has passed.
func (o PutOptions) hasExpired() bool { return !o.Deadline.IsZero() && o.timeLeft() <= 0 }

// timeLeft returns the time until Deadline, by the wall clock, which readers use too.
func (o PutOptions) timeLeft() time.Duration { return time.Until(o.Deadline.Round(0)) }

// leaseTTL returns how long the lease of a row that is put now must last. REQUIRES: o.expires().
func (o PutOptions) leaseTTL() time.Duration {
	if o.TTL != 0 {
		return o.TTL
	}
	return max(o.timeLeft(), kvlimit.MinLeaseTTL)
}

// deadlineMicros returns the stored deadline of a row that is put now. REQUIRES: o.expires().
func (o PutOptions) deadlineMicros() int64 {
	if o.TTL != 0 {
		return time.Now().Add(o.TTL).UnixMicro()
	}
	return o.Deadline.Add(time.Microsecond - 1).UnixMicro() // Rounding down would hide the row early.
}

// checkTTLChosen refuses a put without options over a row that has a TTL or lease. A value doesn't show its TTL, so a
// row that is read and put back would never expire.
func (t *Table) checkTTLChosen(tx *txn.Tx, storeKey []byte, opts putRequest) error {
	if opts.choices() > 0 || opts.create || tx.Internal().Buffer.AssumeUnleased(storeKey) {
		return nil
	}
	row, _, err := t.Get(source.In(tx), storeKey)
	if err != nil || row.Lease == 0 {
		return err
	}
	problem := errors.New("the row has a TTL or lease; set KeepTTL, RemoveTTL, " +
		"or a new TTL, Deadline or Lease, in PutWith, PutAllWith or BulkOptions.Put")
	return t.schema.ErrorOfRow(storeKey, t.schema.Invalid("options", problem))
}

func (t *Table) putDeadline(tx *txn.Tx, rowKey []byte, opts PutOptions, lease model.LeaseID) {
	deadline := strconv.AppendInt(nil, opts.deadlineMicros(), 10)
	tx.PutWith(source.Join(t.schema.Deadlines, rowKey), deadline, model.PutOptions{Lease: lease})
}

// DeadlineOf returns the deadline of a row, or zero. The stored one counts only if it has the row's lease,
// because a write that replaces the row may leave it to expire.
func DeadlineOf(row, stored model.Item) time.Time {
	micros, err := strconv.ParseInt(string(stored.Value), 10, 64)
	if err != nil || row.Lease == 0 || stored.Lease != row.Lease {
		return time.Time{}
	}
	return time.UnixMicro(micros)
}

// DeadlinesOf returns the deadline of each row, or zero. It needs only the rows' keys and leases.
// If the user may not read the deadlines it fails, because any row with a lease may have expired.
func (t *Table) DeadlinesOf(rows []model.Item, getAll func(keys [][]byte) ([]model.Item, error)) ([]time.Time, error) {
	deadlines := make([]time.Time, len(rows))
	var keys [][]byte
	var leased []int
	for i, row := range rows {
		if row.Lease != 0 {
			keys = append(keys, source.Join(t.schema.Deadlines, t.schema.RowKey(row.Key)))
			leased = append(leased, i)
		}
	}
	if len(keys) == 0 {
		return deadlines, nil
	}
	items, err := getAll(keys)
	if err != nil {
		return nil, err
	}
	for i, item := range items {
		deadlines[leased[i]] = DeadlineOf(rows[leased[i]], item)
	}
	return deadlines, nil
}

// HasPassed reports whether a row with this deadline, which may be zero, has expired.
func HasPassed(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// HavePassed is HasPassed for each deadline.
func HavePassed(deadlines []time.Time, now time.Time) []bool {
	passed := make([]bool, len(deadlines))
	for i, deadline := range deadlines {
		passed[i] = HasPassed(deadline, now)
	}
	return passed
}

// AnyLeased reports whether one of the rows has a lease, without which it has no deadline.
func AnyLeased(rows []model.Item) bool {
	for i := range rows {
		if rows[i].Lease != 0 {
			return true
		}
	}
	return false
}

// ExpiredAmong reports for each row whether its deadline has passed.
func (t *Table) ExpiredAmong(from source.Source, rows []model.Item) ([]bool, error) {
	if !AnyLeased(rows) {
		return make([]bool, len(rows)), nil
	}
	// A deadline changes only with its row, so a transaction need not track it.
	deadlines, err := t.DeadlinesOf(rows, from.Untracked().GetAll)
	if err != nil {
		return make([]bool, len(rows)), err
	}
	return HavePassed(deadlines, from.Now()), nil
}

// IsExpired reports whether the deadline of the row with this key and lease has passed.
func (t *Table) IsExpired(from source.Source, rowKey []byte, lease model.LeaseID) (bool, error) {
	if lease == 0 {
		return false, nil
	}
	expired, err := t.ExpiredAmong(from, []model.Item{{Key: source.Join(t.schema.Rows, rowKey), Lease: lease}})
	return expired[0], err
}
