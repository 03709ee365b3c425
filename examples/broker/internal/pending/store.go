package pending

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// incompleteTime is how long the parts of a record may take to arrive.
const incompleteTime = time.Minute

var (
	// ErrDecided means that there is no such undecided transaction. It wraps kv.ErrNotFound.
	ErrDecided = fmt.Errorf("the transaction is unknown or already decided: %w", kv.ErrNotFound)
	// ErrMismatch means that a decision names another producer group or transaction than the message.
	ErrMismatch = errors.New("the half message belongs to another producer group or transaction")
)

// write stores a new message, with one transaction for each part. It returns the last revision.
func write(ctx context.Context, store *kv.Store, id int64, h Header, record []byte) (last kv.Revision, _ error) {
	key, partial := headerKey(id), h
	partial.state, partial.due = incomplete, milliseconds(time.Now().Add(incompleteTime))
	unchanged := kv.Version(key).Equals(0)
	for part := range h.parts() {
		ops := []kv.Op{kv.Put(partKey(id, part), record[part*partBytes:min(len(record), (part+1)*partBytes)])}
		if part == h.parts()-1 {
			ops = append(ops, kv.Put(key, h.encode()))
		} else if part == 0 {
			ops = append(ops, kv.Put(key, partial.encode()))
		}
		result, err := store.Txn(ctx, kv.If(unchanged).Then(ops...))
		if err != nil {
			return 0, err
		}
		if !result.Succeeded {
			return 0, errors.New("the message was not stored in time")
		}
		unchanged = kv.Value(key).Equals(partial.encode())
		last = result.Revision
	}
	return last, nil
}

// read returns a record from the local replica. A replica that has applied the header also has the
// record. read returns kv.ErrNotFound if the message was deleted since.
func read(ctx context.Context, store *kv.Store, id int64, h Header) ([]byte, error) {
	record := make([]byte, 0, h.size)
	for part := range h.parts() {
		found, err := store.GetWith(ctx, partKey(id, part), kv.GetOptions{Level: kv.Local})
		if err != nil {
			return nil, err
		}
		record = append(record, found.Item.Value...)
	}
	return record, nil
}

// ifUnchanged executes ops if the message still has this header, and reports whether it had. A
// message never returns to an earlier header.
func ifUnchanged(ctx context.Context, store *kv.Store, id int64, h Header, ops ...kv.Op) (bool, error) {
	result, err := store.Txn(ctx, kv.If(kv.Value(headerKey(id)).Equals(h.encode())).Then(ops...))
	return result.Succeeded, err
}

// release returns the operation that makes a half message due at once, ahead of all timers.
func release(id int64, h Header, as state) kv.Op {
	h.state, h.due = as, 0
	return kv.Put(headerKey(id), h.encode())
}

// Find returns the header of an undecided transaction, or ErrDecided.
func Find(ctx context.Context, store *kv.Store, id int64) (Header, error) {
	item, err := store.Get(ctx, headerKey(id))
	if errors.Is(err, kv.ErrNotFound) {
		return Header{}, ErrDecided
	}
	if err != nil {
		return Header{}, err
	}
	h, err := decodeHeader(item.Value)
	if err == nil && h.state != half {
		return Header{}, ErrDecided
	}
	return h, err
}

// Claim is how a producer names its transaction.
type Claim struct {
	ID    int64
	Group string
	// Transactions are the two fields in which clients return Header.Transaction. One has to match.
	Transactions [2]string
}

func (c Claim) matches(h Header) bool {
	return c.Group == h.Group &&
		(h.Transaction == "" || h.Transaction == c.Transactions[0] || h.Transaction == c.Transactions[1])
}

// Decide commits a transaction or rolls it back. Only the first decision has an effect; later ones
// return ErrDecided.
func Decide(ctx context.Context, store *kv.Store, c Claim, commit bool) error {
	h, err := Find(ctx, store, c.ID)
	if err != nil {
		return err
	}
	if !c.matches(h) {
		return ErrMismatch
	}
	ops := []kv.Op{release(c.ID, h, scheduled)}
	if !commit {
		ops = appendDeletes(nil, c.ID, h)
	}
	first, err := ifUnchanged(ctx, store, c.ID, h, ops...)
	if err == nil && !first {
		return ErrDecided
	}
	return err
}
