package table_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type Job struct {
	ID, Owner, State string
	Cost             int
}

var (
	jobs    = table.New[string, Job]("jobs")
	byState = table.Index(jobs, "state", func(j Job) string { return j.State })
	credit  = table.New[string, int]("credit")
)

var errNoCredit = errors.New("not enough credit")

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// openStore opens a store in a temporary directory.
func openStore() (ctx context.Context, store *kv.Store, closeStore func()) {
	dir, err := os.MkdirTemp("", "tables")
	check(err)
	store, err = kv.Open(kv.Options{Dir: dir})
	check(err)
	return context.Background(), store, func() { check(errors.Join(store.Close(), os.RemoveAll(dir))) }
}

func Example() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	job := Job{ID: "j1", Owner: "ann", State: "queued", Cost: 3}

	check(credit.On(store).Put(ctx, "ann", 10))
	err := kv.Update(ctx, store, func(tx *kv.Tx) error {
		left, err := credit.Get(tx, job.Owner)
		if err != nil {
			return err
		}
		if left < job.Cost {
			return errNoCredit
		}
		credit.Put(tx, job.Owner, left-job.Cost)
		return jobs.Create(tx, job.ID, job)
	})
	check(err)
	for job, err := range byState.All(ctx, store, "queued") {
		fmt.Println(job, err)
	}
	fmt.Println(credit.On(store).Get(ctx, "ann"))
	// Output:
	// {j1 ann queued 3} <nil>
	// 7 <nil>
}

func ExampleTable_On() {
	ctx, store, closeStore := openStore()
	defer closeStore()

	accounts := credit.On(store)
	check(accounts.Create(ctx, "ann", 10))
	check(accounts.Create(ctx, "bob", 5))
	fmt.Println(errors.Is(accounts.Create(ctx, "ann", 0), table.ErrExists))
	check(accounts.Delete(ctx, "bob"))
	for balance, err := range credit.All(ctx, store) {
		fmt.Println(balance, err)
	}
	// Output:
	// true
	// 10 <nil>
}

// On a client, this transaction needs a few round trips, instead of one for each row.
func ExampleTable_PutAll() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	check(credit.On(store).Put(ctx, "ann", 10))
	check(credit.On(store).Put(ctx, "bob", 5))

	owners := []string{"ann", "bob"}
	check(kv.Update(ctx, store, func(tx *kv.Tx) error {
		credit.Prefetch(tx, owners...)
		doubled := map[string]int{}
		for _, owner := range owners {
			balance, err := credit.Get(tx, owner)
			if err != nil {
				return err
			}
			doubled[owner] = 2 * balance
		}
		credit.PutAll(tx, maps.All(doubled))
		return nil
	}))
	fmt.Println(credit.On(store).Get(ctx, "bob"))
	// Output: 10 <nil>
}

func ExampleNewWith() {
	ctx, store, closeStore := openStore()
	defer closeStore()

	limits := table.NewWith[string, map[string]int]("limits", table.Options{Codec: table.JSON{}})

	check(limits.On(store).Put(ctx, "ann", map[string]int{"jobs": 5}))
	item, err := store.Get(ctx, []byte("limits/row/ann"))
	fmt.Println(string(item.Value), err)
	// Output: {"jobs":5} <nil>
}

func ExampleJSON() {
	data, err := table.JSON{}.Marshal(Job{ID: "j1", Cost: 3})
	fmt.Println(string(data), err)
	var job Job
	check(table.JSON{}.Unmarshal(data, &job))
	fmt.Println(job.ID, job.Cost)
	// Output:
	// {"ID":"j1","Owner":"","State":"","Cost":3} <nil>
	// j1 3
}

// A loop can continue after a row that cannot be decoded.
func ExampleDecodeError() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	check(credit.On(store).Put(ctx, "bob", 5))
	_, err := store.Put(ctx, []byte("credit/row/ann"), []byte("ten"))
	check(err)

	for row, err := range credit.Query().Rows(ctx, store) {
		if bad, ok := errors.AsType[*table.DecodeError](err); ok {
			fmt.Println("skipping", bad.Key, "because of", bad.Unwrap())
			continue
		}
		check(err)
		fmt.Println(row.Key, row.Value)
	}
	_, err = credit.On(store).Get(ctx, "ann")
	fmt.Println(err)
	// Output:
	// skipping ann because of invalid msgpack: 2 bytes follow the first value
	// bob 5
	// table: cannot decode "credit/row/ann": invalid msgpack: 2 bytes follow the first value
}

func ExampleDuplicateError() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	emails := table.New[string, string]("emails")
	table.UniqueIndex(emails, "address", func(address string) string { return address })
	check(emails.On(store).Put(ctx, "ann", "ann@example.com"))

	err := emails.On(store).Put(ctx, "bob", "ann@example.com")
	fmt.Println(errors.Is(err, table.ErrDuplicate))
	if duplicate, ok := errors.AsType[*table.DuplicateError](err); ok {
		fmt.Println(duplicate.Value, "belongs to", duplicate.Other)
	}
	// Output:
	// true
	// ann@example.com belongs to ann
}

func ExampleQuery() {
	ctx, store, closeStore := openStore()
	defer closeStore()

	type RunKey struct {
		Job     string
		Attempt int
	}
	runs := table.New[RunKey, string]("runs")

	for key, result := range map[RunKey]string{{"j1", 2}: "failed", {"j1", 10}: "ok", {"j2", 1}: "ok"} {
		check(runs.On(store).Put(ctx, key, result))
	}
	for row, err := range runs.Query().Prefix("j1").Reverse().Rows(ctx, store) {
		check(err)
		fmt.Println(row.Key.Attempt, row.Value)
	}
	fmt.Println(runs.Query().StartsWith("j").Count(ctx, store))
	row, err := runs.Query().From(RunKey{"j1", 3}).To(RunKey{"j1", 20}).First(ctx, store)
	fmt.Println(row.Key, err)
	// Output:
	// 10 ok
	// 2 failed
	// 3 <nil>
	// {j1 10} <nil>
}

func ExampleQuery_Page() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	for _, id := range []string{"j1", "j2", "j3"} {
		check(jobs.On(store).Put(ctx, id, Job{ID: id, State: "queued"}))
	}

	var cursor table.Cursor // empty for the first page
	for {
		rows, next, err := byState.Where("queued").After(cursor).Page(ctx, store, 2)
		check(err)
		fmt.Println(len(rows), "rows")
		if cursor = next; cursor == "" {
			break
		}
	}
	// Output:
	// 2 rows
	// 1 rows
}

func ExampleQuery_RowsIn() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	check(jobs.On(store).Put(ctx, "j1", Job{State: "done"}))
	check(jobs.On(store).Put(ctx, "j2", Job{State: "queued"}))

	// Delete the finished jobs, and start the next one unless two are running.
	check(kv.Update(ctx, store, func(tx *kv.Tx) error {
		for row, err := range byState.Where("done").RowsIn(tx) {
			if err != nil {
				return err
			}
			jobs.Delete(tx, row.Key)
		}
		if running, err := byState.Where("running").CountIn(tx); err != nil || running >= 2 {
			return err
		}
		next, err := byState.Where("queued").FirstIn(tx)
		if err != nil {
			return err
		}
		next.Value.State = "running"
		jobs.Put(tx, next.Key, next.Value)
		return nil
	}))

	for row, err := range byState.Query().Rows(ctx, store) {
		fmt.Println(row.Key, row.Value.State, err)
	}
	// Output: j2 running <nil>
}

func ExampleUniqueIndex() {
	ctx, store, closeStore := openStore()
	defer closeStore()

	type User struct {
		Email          string
		Groups, Phones []string
	}
	users := table.New[int, User]("users")
	byEmail := table.UniqueIndex(users, "email", func(u User) string { return u.Email })
	byGroup := table.MultiIndex(users, "group", func(u User) []string { return u.Groups })
	table.UniqueMultiIndex(users, "phone", func(u User) []string { return u.Phones })

	check(users.On(store).Put(ctx, 1, User{Email: "ann@example.com", Groups: []string{"dev", "ops"}}))
	fmt.Println(users.On(store).Put(ctx, 2, User{Email: "ann@example.com"}))
	row, err := byEmail.Where("ann@example.com").First(ctx, store)
	fmt.Println(row.Key, err)
	fmt.Println(byGroup.Where("ops").Count(ctx, store))
	// Output:
	// table users: index email: duplicate value in a unique index: rows 2 and 1 both have "ann@example.com"
	// 1 <nil>
	// 1 <nil>
}

func ExampleSecondary_Build() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	jobs := table.New[string, Job]("jobs")
	check(jobs.On(store).Put(ctx, "j1", Job{Owner: "ann"}))

	byOwner := table.Index(jobs, "owner", func(j Job) string { return j.Owner })
	check(byOwner.BuildWith(ctx, store, table.BuildOptions{
		Progress: func(rows int) { fmt.Println(rows, "rows scanned") },
	}))

	check(byOwner.Build(ctx, store)) // It is ready, so this returns at once.
	if err := byOwner.Verify(ctx, store); errors.Is(err, table.ErrIndexMismatch) {
		check(byOwner.Rebuild(ctx, store))
	}
	check(jobs.DropIndex(ctx, store, "owner"))
	_, err := byOwner.Where("ann").First(ctx, store)
	fmt.Println(errors.Is(err, table.ErrNotBuilt))
	// Output:
	// 1 rows scanned
	// true
}

func ExamplePutOptions() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	job := Job{ID: "j1", State: "done"}

	check(jobs.On(store).PutWith(ctx, job.ID, job, table.PutOptions{TTL: 24 * time.Hour}))

	hour := table.PutOptions{TTL: time.Hour}
	check(credit.On(store).CreateWith(ctx, "guest", 5, hour))
	check(kv.Update(ctx, store, func(tx *kv.Tx) error {
		credit.PutWith(tx, "guest", 4, table.PutOptions{KeepTTL: true})
		return jobs.CreateWith(tx, "j2", Job{Owner: "guest"}, hour)
	}))
	item, err := store.Get(ctx, []byte("credit/row/guest"))
	check(err)
	lease, err := store.LeaseStatus(ctx, item.Lease)
	fmt.Println(lease.TTL, err)
	// Output: 1h0m0s <nil>
}

func ExampleTable_Watch() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	check(jobs.On(store).Put(ctx, "j1", Job{State: "queued"}))

	for batch, err := range jobs.Watch(ctx, store, table.WatchOptions{Initial: true}) {
		check(err)
		for _, event := range batch.Events {
			fmt.Println(event.Key, event.Value.State, event.Deleted, event.Err)
		}
		break // A real program would continue with the changes.
	}
	// Output: j1 queued false <nil>
}

func ExampleTable_Mirror() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	check(jobs.On(store).Put(ctx, "j1", Job{State: "queued"}))

	cache := jobs.Mirror(ctx, store)
	defer cache.Close()
	job, err := cache.Get(ctx, "j1") // from memory

	fmt.Println(job.State, err)
	// Output: queued <nil>
}
