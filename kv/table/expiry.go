package table

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A row with a TTL has a deadline and a lease. The deadline is a wall-clock time, and only hides the
// row. The lease counts the time that the store has been running, and deletes the row. So downtime
// does not prolong a TTL, and a wrong clock deletes nothing, although it lets Create replace the row.

// choices returns the number of options that are set.
func (o PutOptions) choices() (n int) {
	for _, set := range [...]bool{o.TTL != 0, o.Lease != 0, o.KeepTTL, o.RemoveTTL} {
		if set {
			n++
		}
	}
	return n
}

// checkTTLChosen refuses a put without options over a row that has a TTL or lease. A value doesn't show its TTL, so a
// row that is read and put back would never expire.
func (t *core) checkTTLChosen(tx *txn.Tx, storeKey []byte, opts putOptions) error {
	if opts.choices() > 0 || opts.create || tx.Internal().Buffer.AssumeUnleased(storeKey) {
		return nil
	}
	row, _, err := t.getRow(inTx{tx}, storeKey)
	if err != nil || row.Lease == 0 {
		return err
	}
	return t.errorOfRow(storeKey, t.invalid("options", errors.New("the row has a TTL or lease; set KeepTTL, RemoveTTL, "+
		"or a new TTL or Lease, in PutWith, PutAllWith or BulkOptions.Put")))
}

func (t *core) putDeadline(tx *txn.Tx, rowKey []byte, ttl time.Duration, lease model.LeaseID) {
	deadline := strconv.AppendInt(nil, time.Now().Add(ttl).UnixMicro(), 10)
	tx.PutWith(join(t.deadlines, rowKey), deadline, model.PutOptions{Lease: lease})
}

// deadlineOf returns the deadline of a row, or zero. The stored one counts only if it has the row's lease,
// because a write that replaces the row may leave it to expire.
func deadlineOf(row, stored model.Item) time.Time {
	micros, err := strconv.ParseInt(string(stored.Value), 10, 64)
	if err != nil || row.Lease == 0 || stored.Lease != row.Lease {
		return time.Time{}
	}
	return time.UnixMicro(micros)
}

// deadlinesOf returns the deadline of each row, or zero. It needs only the rows' keys and leases.
// If the user may not read the deadlines it fails, because any row with a lease may have expired.
func (t *core) deadlinesOf(rows []model.Item, getAll func(keys [][]byte) ([]model.Item, error)) ([]time.Time, error) {
	deadlines := make([]time.Time, len(rows))
	var keys [][]byte
	var leased []int
	for i, row := range rows {
		if row.Lease != 0 {
			keys = append(keys, join(t.deadlines, t.rowKey(row.Key)))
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
		deadlines[leased[i]] = deadlineOf(rows[leased[i]], item)
	}
	return deadlines, nil
}

func hasPassed(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// expiredAmong reports for each row whether its deadline has passed.
func (t *core) expiredAmong(from source, rows []model.Item) ([]bool, error) {
	expired := make([]bool, len(rows))
	if !slices.ContainsFunc(rows, func(row model.Item) bool { return row.Lease != 0 }) {
		return expired, nil
	}
	// A deadline changes only with its row, so a transaction need not track it.
	deadlines, err := t.deadlinesOf(rows, from.untracked().getAll)
	for i, deadline := range deadlines {
		expired[i] = hasPassed(deadline, from.now())
	}
	return expired, err
}

// isExpired reports whether the deadline of the row with this key and lease has passed.
func (t *core) isExpired(from source, rowKey []byte, lease model.LeaseID) (bool, error) {
	if lease == 0 {
		return false, nil
	}
	expired, err := t.expiredAmong(from, []model.Item{{Key: join(t.rows, rowKey), Lease: lease}})
	return expired[0], err
}
