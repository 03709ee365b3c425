package table_test

import (
	"fmt"
	"maps"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func Example_bulk() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	jobs := table.New[int64, Job]("jobs")
	byState := table.Index(jobs, "state", func(j Job) string { return j.State })
	imported := map[int64]Job{1: {State: "done", Cost: 5}, 2: {State: "done", Cost: 50}, 7: {State: "queued"}}

	loaded, err := jobs.On(store).Load(ctx, maps.All(imported), table.BulkOptions{})
	check(err)
	cheap := byState.Where("done").Filter(func(id int64, j Job) bool { return j.Cost < 10 })
	deleted, err := cheap.Delete(ctx, store, table.BulkOptions{})
	check(err)

	id, err := table.NextID(ctx, store, jobs)
	check(err)
	check(jobs.On(store).Create(ctx, id, Job{State: "queued"}))

	fmt.Println(loaded, deleted, id)
	// Output: 3 1 8
}

func ExampleBound_LoadWith() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	jobs := table.New[int64, Job]("jobs")
	imported := map[int64]Job{1: {State: "done"}, 2: {State: "done"}, 7: {State: "queued"}}
	deadlines := map[int64]time.Time{1: time.Now().Add(-time.Hour), 2: time.Now().Add(time.Hour)}

	expiry := func(id int64, j Job) table.PutOptions { return table.PutOptions{Deadline: deadlines[id]} }
	_, err := jobs.On(store).LoadWith(ctx, maps.All(imported), expiry, table.BulkOptions{})
	check(err)

	for row, err := range jobs.Query().Rows(ctx, store) {
		check(err)
		fmt.Println(row.Key, row.Value.State)
	}
	// Output:
	// 2 done
	// 7 queued
}

func ExampleQuery_DeleteIn() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	jobs := table.New[int64, Job]("jobs")
	byOwner := table.Index(jobs, "owner", func(j Job) string { return j.Owner })
	imported := map[int64]Job{1: {Owner: "ann"}, 2: {Owner: "ann"}}
	_, err := jobs.On(store).Load(ctx, maps.All(imported), table.BulkOptions{})
	check(err)

	var replaced int
	check(kv.Update(ctx, store, func(tx *kv.Tx) (err error) {
		replaced, err = byOwner.Where("ann").DeleteIn(tx)
		jobs.Put(tx, 3, Job{Owner: "ann"})
		return err
	}))
	fmt.Println(replaced)
	// Output: 2
}
