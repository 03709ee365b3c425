// Command logreader runs three nodes with a replicated log in one process. It appends messages on
// one node, consumes them on another, and trims what was consumed. Then it stops the leader and
// repeats that.
//
//	go run ./examples/logreader ./data
//
// A real program opens one node in each process, with the same Peers everywhere. The consumer's
// offset is in the store beside the log, so a second run continues where the first one ended.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// logName is the one log that carries all messages. A large broker runs about one for each disk.
const logName = "commitlog"

// offsetKey holds the index at which the consumer continues.
var offsetKey = []byte("offset")

func main() {
	basePort := flag.Int("base-port", 7610, "the nodes listen on this port of the loopback interface and the next two")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: consumer [--base-port N] DIR")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}
	var peers []kv.Peer
	for i, id := range []kv.NodeID{"n1", "n2", "n3"} {
		peers = append(peers, kv.Peer{ID: id, Address: fmt.Sprint("127.0.0.1:", *basePort+i)})
	}
	quiet := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	var nodes []*kv.Store
	for _, p := range peers {
		store, err := kv.Open(kv.Options{
			Dir: filepath.Join(flag.Arg(0), string(p.ID)), Node: p.ID, Cluster: "consumer-example", Peers: peers,
			Groups: []kv.GroupOptions{kv.LogGroup(2, logName)}, Logger: quiet,
		})
		if err != nil {
			log.Fatal(err)
		}
		defer store.Close()
		nodes = append(nodes, store)
	}
	if err := run(nodes, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(nodes []*kv.Store, out io.Writer) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := exchange(ctx, nodes[0], nodes[1], out, "created", "paid", "shipped"); err != nil {
		return err
	}
	leader := max(0, slices.IndexFunc(nodes, func(s *kv.Store) bool { return s.Host().Group(logName).Role().Ready }))
	if err := nodes[leader].Host().Close(); err != nil {
		return err
	}
	fmt.Fprintln(out, "stopped the leader")
	return exchange(ctx, nodes[(leader+1)%3], nodes[(leader+2)%3], out, "delivered")
}

// exchange appends messages on one node, leader or not, and consumes them on another.
func exchange(ctx context.Context, producer, consumer *kv.Store, out io.Writer, messages ...string) error {
	var last kv.Appended
	for _, m := range messages {
		var err error
		if last, err = producer.CommitLog(logName).Append(ctx, []byte(m)); err != nil {
			return err
		}
	}
	return consume(ctx, consumer, last.Index, func(r kv.Record) { fmt.Fprintf(out, "consumed %s\n", r.Body) })
}

// consume handles the messages from the saved offset up to last, and trims them. After a crash it
// may handle a message again, as the offset is saved afterwards.
func consume(ctx context.Context, store *kv.Store, last kv.Index, handle func(kv.Record)) error {
	offset := 1
	item, err := store.Get(ctx, offsetKey)
	if err == nil {
		offset, err = strconv.Atoi(string(item.Value))
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	messages := store.CommitLog(logName)
	for record, err := range messages.Records(ctx, kv.FollowOptions{From: kv.Index(offset)}) {
		if err != nil {
			return err
		}
		handle(record)
		if record.Index >= last {
			break
		}
	}
	if _, err := store.Put(ctx, offsetKey, strconv.AppendUint(nil, uint64(last+1), 10)); err != nil {
		return err
	}
	return messages.Trim(ctx, last+1)
}
