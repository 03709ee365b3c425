package ours

import (
	"context"
	"fmt"
	"iter"
	"math/bits"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// account is the row of the bulk workload.
type account struct {
	Email, Owner, State string
	Payload             []byte
}

const (
	loadedState = "loaded"
	owners      = 1000
)

var (
	bulkKinds = []load.Kind{load.Bulk}

	accounts        = table.New[string, account]("accounts")
	accountsByEmail = table.UniqueIndex(accounts, "email", func(a account) string { return a.Email })
	accountsByOwner = table.Index(accounts, "owner", func(a account) string { return a.Owner })
	accountsByState = table.Index(accounts, "state", func(a account) string { return a.State })

	accountPayload = make([]byte, 128)
)

// newAccount returns a row and its key. The unique values are not in the order of the keys.
func newAccount(number int, state string) (string, account) {
	return fmt.Sprintf("%08d-%s", number, state), account{
		Email:   fmt.Sprintf("%08x@%s", bits.Reverse32(uint32(number)), state),
		Owner:   fmt.Sprint(number % owners),
		State:   state,
		Payload: accountPayload,
	}
}

// loadedAccounts yields the rows of a load.
func loadedAccounts(n int) iter.Seq2[string, account] {
	return func(yield func(string, account) bool) {
		for number := range n {
			if !yield(newAccount(number, loadedState)) {
				return
			}
		}
	}
}

// PrepareRows implements load.BulkWriter.
func (c *cluster) PrepareRows(ctx context.Context) error {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return err
	}
	return table.Prepare(ctx, db, accounts)
}

// LoadRows implements load.BulkWriter.
func (c *cluster) LoadRows(ctx context.Context, n int) (int, error) {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return 0, err
	}
	return accounts.On(db).Load(ctx, loadedAccounts(n), table.BulkOptions{})
}

// DeleteRows implements load.BulkWriter.
func (c *cluster) DeleteRows(ctx context.Context) (int, error) {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return 0, err
	}
	return accountsByState.Where(loadedState).Delete(ctx, db, table.BulkOptions{})
}

// PutRowAfter implements load.BulkWriter.
func (c *cluster) PutRowAfter(ctx context.Context, number int) error {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return err
	}
	key, value := newAccount(number, "put")
	return accounts.On(db).Put(ctx, key, value)
}

// CountRows implements load.BulkWriter.
func (c *cluster) CountRows(ctx context.Context) (int, error) {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return 0, err
	}
	count, err := accounts.Query().Count(ctx, db)
	if err != nil {
		return 0, err
	}
	for _, x := range []*table.Secondary[string, string, account]{accountsByEmail, accountsByOwner, accountsByState} {
		entries, err := x.Query().Count(ctx, db)
		if err != nil {
			return 0, err
		}
		if entries != count {
			return 0, fmt.Errorf("ours: expected %d entries in each index, found %d in one", count, entries)
		}
	}
	return count, nil
}
