package kvtest_test

import (
	"context"
	"fmt"
	"log"
	"slices"
	"testing"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func ExampleNew() {
	t := &exampleT{} // In a test, this is its *testing.T.
	defer t.end()
	ctx := context.Background()

	c := kvtest.New(t, 3)
	if _, err := c.Client().Put(ctx, []byte("color"), []byte("green")); err != nil {
		t.Fatalf("%v", err)
	}
	c.Stop(c.Leader())
	item, err := c.Store(c.Leader()).Get(ctx, []byte("color"))
	fmt.Println(string(item.Value), err)
	// Output: green <nil>
}

func ExampleNewWith() {
	t := &exampleT{} // In a test, this is its *testing.T.
	defer t.end()

	c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Groups = append(opts.Groups, kv.StoreGroup(3, "orders"))
	}})
	revision, err := c.Host(0).Store("orders").Put(context.Background(), []byte("17"), []byte("paid"))
	fmt.Println(revision, err)
	// Output: 1 <nil>
}

func ExampleCluster_AddReplicas() {
	t := &exampleT{} // In a test, this is its *testing.T.
	defer t.end()
	ctx := context.Background()

	c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
	if _, err := c.Store(0).Put(ctx, []byte("color"), []byte("green")); err != nil {
		t.Fatalf("%v", err)
	}
	for _, old := range c.Replicas() { // a rolling deployment
		c.AddReplicas(1)
		c.StopReplicas(old)
	}
	item, err := c.Store(5).Get(ctx, []byte("color"))
	fmt.Println(c.Replicas(), string(item.Value), err)
	// Output: [3 4 5] green <nil>
}

func ExampleCluster_Log() {
	t := &exampleT{} // In a test, this is its *testing.T.
	defer t.end()
	ctx := context.Background()

	events := kvtest.New(t, 1).Log(0)
	at, err := events.Append(ctx, []byte("created"))
	if err != nil {
		t.Fatalf("%v", err)
	}
	record, err := events.Get(ctx, at.Index)
	fmt.Println(string(record.Body), err)
	// Output: created <nil>
}

// exampleT stands in for the *testing.T that an example lacks.
type exampleT struct {
	testing.TB
	cleanups []func()
}

func (t *exampleT) Helper()                           {}
func (t *exampleT) Failed() bool                      { return false }
func (t *exampleT) Logf(format string, args ...any)   { log.Printf(format, args...) }
func (t *exampleT) Fatalf(format string, args ...any) { log.Panicf(format, args...) }
func (t *exampleT) Cleanup(f func())                  { t.cleanups = append(t.cleanups, f) }

func (t *exampleT) end() {
	for _, f := range slices.Backward(t.cleanups) {
		f()
	}
}
