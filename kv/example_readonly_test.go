package kv_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// A report reads the tables of a service that has stopped.
func ExampleOpenReadOnly() {
	type Job struct{ ID, State string }
	jobs := table.New[string, Job]("jobs")
	byState := table.Index(jobs, "state", func(j Job) string { return j.State })
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "service")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	service, err := kv.Open(kv.Options{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(jobs.On(service).Put(ctx, "j1", Job{"j1", "failed"}), service.Close()); err != nil {
		log.Fatal(err)
	}

	store, err := kv.OpenReadOnly(ctx, dir, kv.ReadOnlyOptions{})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	for job, err := range byState.All(ctx, store, "failed") {
		fmt.Println(job, err)
	}
	err = jobs.On(store).Put(ctx, "j1", Job{"j1", "queued"})
	fmt.Println(errors.Is(err, kv.ErrReadOnly))
	// Output:
	// {j1 failed} <nil>
	// true
}
