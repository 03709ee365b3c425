package kv_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

func ExampleLog() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	store, err := kv.Open(kv.Options{Dir: dir, Groups: []kv.GroupOptions{kv.LogGroup(2, "events")}})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	events := store.CommitLog("events")

	at, err := events.Append(ctx, []byte("created")) // returns when a majority has flushed it
	if err != nil {
		log.Fatal(err)
	}
	record, err := events.Get(ctx, at.Index)
	fmt.Println(string(record.Body), err) // created <nil>

	places, err := events.AppendBatch(ctx, [][]byte{[]byte("paid"), []byte("shipped")}, kv.AppendOptions{})
	if err != nil {
		log.Fatal(err)
	}

	for record, err := range events.Records(ctx, kv.FollowOptions{From: at.Index}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(string(record.Body))
		if record.Index == places[1].Index {
			break // otherwise the loop waits for the next entry
		}
	}

	if err := events.Trim(ctx, places[1].Index); err != nil { // keep "shipped" and what follows
		log.Fatal(err)
	}
	_, err = events.Get(ctx, at.Index)
	if removed, ok := errors.AsType[*kv.CompactedError](err); ok {
		record, err = events.Get(ctx, removed.FirstIndex)
	}
	fmt.Println(string(record.Body), err) // shipped <nil>
	// Output:
	// created <nil>
	// created
	// paid
	// shipped
	// shipped <nil>
}

// A host with a log that keeps about 10 GiB, and no store.
func ExampleHost_Log() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	group := kv.LogGroup(1, "events")
	group.KeepBytes = 10 << 30
	opts := kv.HostOptions{Groups: []kv.GroupOptions{group}}
	opts.Node.Dir = dir
	host, err := kv.OpenHost(ctx, opts)
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	at, err := host.Log("events").AppendWith(ctx, []byte("created"), kv.AppendOptions{Ack: kv.AckAll})
	fmt.Println(at.Ack, err)
	// Output: all <nil>
}

// A log on package node alone, which links only the standard library.
func Example_logWithoutAHost() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	n, err := node.Open(node.Options{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	group, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "commitlog"})
	if err != nil {
		log.Fatal(err)
	}
	at, err := group.Append(ctx, node.AppendOptions{Forward: true}, []byte("message"))
	if err != nil {
		log.Fatal(err)
	}

	sequence := group.NewSequence(node.AppendOptions{Forward: true})
	for _, body := range []string{"paid", "shipped"} {
		if at, err = sequence.Append(ctx, []byte(body)); err != nil {
			log.Fatal(err)
		}
	}
	if err := at.Wait(ctx); err != nil { // if the last one succeeds, the log has them all
		log.Fatal(err)
	}

	last, err := group.Barrier(ctx)
	fmt.Println(last == at.Index, err)
	err = group.Trim(ctx, last)
	fmt.Println(group.First() == last, err)
	// Output:
	// true <nil>
	// true <nil>
}
