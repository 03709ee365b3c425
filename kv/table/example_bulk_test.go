package table_test

import (
	"fmt"
	"maps"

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
