package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

const (
	// startTimeout limits the wait for a node to become ready, and for the nodes to meet.
	startTimeout = time.Minute
	pollInterval = 250 * time.Millisecond
)

// report is what a node's process prints at the end.
type report struct{ Summary, Error string }

// runNode is a node's process. After its report it keeps running until it is killed, as the others need its vote.
func runNode(encoded string) error {
	var p plan
	if err := json.Unmarshal([]byte(encoded), &p); err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	options := kv.Options{Dir: p.Dir, Node: p.Node, Peers: p.Peers, Logger: log}
	// With Options.Listen, the node would advertise that address instead of its proxy's.
	tcp, err := transport.NewTCP(transport.TCPOptions{Address: p.Listen, Logger: log})
	if err != nil {
		return err
	}
	options.NodeOptions.Transport = tcp
	store, err := kv.Open(options)
	if err != nil {
		return err
	}
	var r report
	if r.Summary, err = exercise(p, store); err != nil {
		r.Error = err.Error()
	}
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		return err
	}
	return <-store.Host().Failed()
}

// exercise runs the workloads while it watches the node, and returns a summary.
func exercise(p plan, store *kv.Store) (string, error) {
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	if err := eventually(ctx, func(context.Context) error { return store.Host().Ready() }); err != nil {
		return "", fmt.Errorf("becoming ready: %w", err)
	}
	if err := meet(ctx, p, store, "ready/"); err != nil {
		return "", err
	}
	before := terms(store)
	steady := func() error {
		if now := terms(store); now != before {
			return fmt.Errorf("an election: expected %s, found %s", before, now)
		}
		return store.Host().Ready()
	}
	go func() {
		for clock.Sleep(ctx, pollInterval) == nil {
			if err := steady(); err != nil {
				fail(err)
			}
		}
	}()
	w := &workloads{node: p.Node, store: store, fail: fail}
	summary := w.run(ctx, p.For)
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	err := errors.Join(meet(ctx, p, store, "done/"), context.Cause(ctx), steady(), checkDistances(p, store))
	return summary + "; " + before, err
}

// terms describes the leader and term of each group.
func terms(store *kv.Store) (text string) {
	for _, g := range store.Host().Node().Groups() {
		role := g.Role()
		text += fmt.Sprintf("[%s: %s leads in term %d]", g.Name(), role.Leader, role.Term)
	}
	return text
}

func checkDistances(p plan, store *kv.Store) error {
	for _, peer := range store.Host().Node().Peers() {
		if want := p.RoundTrips[peer.ID]; peer.RoundTrip < want {
			return fmt.Errorf("expected a round trip of at least %v to %s, found %v", want, peer.ID, peer.RoundTrip)
		}
	}
	return nil
}

// meet writes this node's key under a prefix, and waits until all nodes have done so.
func meet(ctx context.Context, p plan, store *kv.Store, prefix string) error {
	return eventually(ctx, func(ctx context.Context) error {
		if _, err := store.Put(ctx, []byte(prefix+string(p.Node)), nil); err != nil {
			return err
		}
		found, err := store.Range(ctx, kv.RangeOptions{Prefix: []byte(prefix)})
		if err == nil && len(found.Items) < len(p.Peers) {
			return fmt.Errorf("expected %d keys under %q, found %d", len(p.Peers), prefix, len(found.Items))
		}
		return err
	})
}

// eventually repeats check until it succeeds, for up to startTimeout.
func eventually(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := check(ctx)
		if err == nil || clock.Sleep(ctx, pollInterval) != nil {
			return err
		}
	}
}
