package table_test

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

func ExampleQuery_At() {
	ctx, store, closeStore := openStore()
	defer closeStore()

	var written kv.Revision // a caller can pass this to any other replica
	check(kv.Update(ctx, store, func(tx *kv.Tx) error {
		jobs.Put(tx, "j1", Job{ID: "j1", Owner: "ann", State: "queued"})
		tx.OnCommit(func(revision kv.Revision) { written = revision })
		return nil
	}))
	check(kv.ReadAt(ctx, store, kv.AtLeastRevision(written), func(tx *kv.Tx) error {
		job, err := jobs.Get(tx, "j1")
		fmt.Println(job.State) // queued
		return err
	}))

	job, err := jobs.On(store).At(kv.MaxStaleness(time.Second)).Get(ctx, "j1")
	check(err)
	queued, err := byState.Where("queued").At(kv.Local).Count(ctx, store)
	check(err)
	fmt.Println(job.Owner, queued) // ann 1

	// Output:
	// queued
	// ann 1
}
