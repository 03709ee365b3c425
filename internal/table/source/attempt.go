package source

import (
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/leasepool"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// txState is what the tables remember during one attempt of a transaction.
type txState struct {
	// now decides which rows have expired. It is zero until it is needed.
	now time.Time
	// unknown has the store keys of the rows that were read and may have fields that their reader lacks.
	unknown map[string]bool
	// shared has the shared leases that the attempt uses.
	shared []sharedLease
	// notes has the values of SetNote.
	notes  map[any]any
	listed listedRows
}

// lockState returns the attempt and its state, for use until the caller unlocks the attempt's Mu.
func lockState(tx *txn.Tx) (*txscope.Attempt, *txState) {
	attempt := tx.Internal().Attempt
	attempt.Mu.Lock()
	if attempt.Tables == nil {
		attempt.Tables = new(txState)
	}
	return attempt, attempt.Tables.(*txState)
}

// NoteOf returns what SetNote has stored for a key in this attempt of a transaction, or nil.
func NoteOf(tx *txn.Tx, key any) any {
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	return state.notes[key]
}

// SetNote stores a value until the attempt ends. The key is a pointer to something that the caller owns.
func SetNote(tx *txn.Tx, key, value any) {
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	if state.notes == nil {
		state.notes = map[any]any{}
	}
	state.notes[key] = value
}

// NoteUnknown makes a put of the row keep the fields that V lacks, even those that the catalog does not record.
func NoteUnknown(tx *txn.Tx, storeKey []byte) {
	if tx.Internal().ReadOnly {
		return
	}
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	if state.unknown == nil {
		state.unknown = map[string]bool{}
	}
	state.unknown[string(storeKey)] = true
}

// HasUnknown reports whether NoteUnknown was called for a row in this attempt.
func HasUnknown(tx *txn.Tx, storeKey []byte) bool {
	attempt := tx.Internal()
	attempt.Mu.Lock()
	defer attempt.Mu.Unlock()
	state, ok := attempt.Tables.(*txState)
	return ok && state.unknown[string(storeKey)]
}

// PutMetadata writes a key that belongs to no single row.
func PutMetadata(tx *txn.Tx, key, value []byte) {
	if attempt := tx.Internal(); !attempt.Buffer.Wrote(key) {
		attempt.Mu.Lock()
		attempt.Metadata = append(attempt.Metadata, key)
		attempt.Mu.Unlock()
	}
	tx.Put(key, value)
}

type sharedLease struct {
	pool *leasepool.Pool
	leasepool.Lease
}

// RetryIfLost repeats the transaction if a shared lease no longer exists, as after a restore.
func RetryIfLost(tx *txn.Tx, pool *leasepool.Pool, shared leasepool.Lease) {
	lease := sharedLease{pool, shared}
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	if slices.Contains(state.shared, lease) {
		return
	}
	state.shared = append(state.shared, lease)
	attempt.LeaseLost = func() bool {
		// This comes first, because a renewal delays the end of the leases that do exist.
		if slices.ContainsFunc(state.shared, sharedLease.HasEnded) {
			return true
		}
		for _, lease := range state.shared {
			if errors.Is(attempt.DB.KeepAlive(attempt.Context, lease.ID), model.ErrLeaseNotFound) {
				lease.pool.Clear()
				return true
			}
		}
		return false
	}
}
