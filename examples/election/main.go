// Command election processes jobs from a list in a store. It can run as any number of replicas, of
// which one works at a time. If that one fails, the next continues where it stopped, and no job is
// completed twice.
//
//	go run ./cmd/ledgerkv dev                   # a cluster, in another terminal
//	go run ./examples/election add 100           # jobs
//	go run ./examples/election work a            # three of these, each in a terminal of its own,
//	go run ./examples/election work b            # then kill the active one
//	go run ./examples/election work c
//	go run ./cmd/ledgerkv range done/           # the finished jobs and their workers
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	usage := errors.New("usage: election add NUMBER, or election work NAME")
	if len(args) != 2 {
		return usage
	}
	store, err := client.Open(client.Options{Endpoints: []string{"127.0.0.1:7411", "127.0.0.1:7421", "127.0.0.1:7431"}})
	if err != nil {
		return err
	}
	defer store.Close()
	session, err := coord.NewSession(ctx, store, coord.SessionOptions{TTL: 3 * time.Second})
	if err != nil {
		return err
	}
	defer func() { _ = session.Close(context.WithoutCancel(ctx)) }()
	switch args[0] {
	case "add":
		n, err := strconv.Atoi(args[1])
		if err != nil {
			return usage
		}
		return addJobs(ctx, session, n)
	case "work":
		return work(ctx, session, args[1], func(job string) string {
			fmt.Fprintf(out, "%s does %s\n", args[1], job)
			return fmt.Sprintf("%x", sha256.Sum256(bytes.Repeat([]byte(job), 1<<22))) // the work
		})
	}
	return usage
}
