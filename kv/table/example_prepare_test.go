package table_test

import (
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/table"
)

func ExamplePrepare() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	check(jobs.On(store).Put(ctx, "j1", Job{Owner: "ann", State: "Queued", Cost: 3}))

	type Job struct {
		ID, State string
		User      string `msgpack:"Owner"` // renamed
		Cost      int
		Priority  int // new
	}
	jobs := table.New[string, Job]("jobs")
	byUser := table.Index(jobs, "user", func(j Job) string { return j.User })
	byState := table.Index(jobs, "state", func(j Job) string { return strings.ToLower(j.State) }).Version(2)
	jobs.Migrate("set-priority", func(id string, j *Job) error {
		j.Priority = 10 * j.Cost
		return nil
	})
	check(table.Prepare(ctx, store, jobs, credit))

	row, err := byUser.Where("ann").First(ctx, store)
	fmt.Println(row.Key, row.Value.Priority, err)
	fmt.Println(byState.Where("queued").Count(ctx, store))
	// Output:
	// j1 30 <nil>
	// 1 <nil>
}

func ExamplePrepareWith() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	check(jobs.On(store).Put(ctx, "j1", Job{Owner: "ann"}))

	jobs := table.New[string, Job]("jobs") // This version no longer declares the index "state".
	table.Index(jobs, "owner", func(j Job) string { return j.Owner })
	check(table.PrepareWith(ctx, store, table.PrepareOptions{
		DropUndeclared: true,
		Progress:       func(step string, rows int) { fmt.Println(step, rows) },
	}, jobs))
	// Output: jobs: index owner 1
}
