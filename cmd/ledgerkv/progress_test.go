package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// slowKeys is the number of keys of a slowNode. At slowStep for each, they take longer than the default timeout.
const (
	slowKeys = 120
	slowStep = 100 * time.Millisecond
)

// slowNode plays a node that takes slowStep to list, count, hash or delete each of its keys, k/000 to k/119.
type slowNode struct {
	// hangs makes it stop after five keys, although it still answers other requests.
	hangs bool
	// writeOnly denies reads, and older reports no progress of a hash.
	writeOnly, older bool
	// late makes a delete remove 100 keys just as its time ends, and none before.
	late bool

	mu              sync.Mutex
	deleted, hashed int
	// paged is true once a page of keys was requested.
	paged atomic.Bool
}

func slowKey(i int) []byte { return fmt.Appendf(nil, "k/%03d", i) }

func (n *slowNode) step(ctx context.Context, i int) error {
	if n.hangs && i >= 5 {
		<-ctx.Done()
	}
	return clock.Sleep(ctx, slowStep)
}

// walk takes a step for each key, and counts them in done.
func (n *slowNode) walk(ctx context.Context, done *int) error {
	for i := range slowKeys {
		if err := n.step(ctx, i); err != nil {
			return err
		}
		n.mu.Lock()
		*done++
		n.mu.Unlock()
	}
	return nil
}

func (n *slowNode) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	n.mu.Lock()
	deleted, hashed := n.deleted, n.hashed
	n.mu.Unlock()
	switch call.Verb {
	case rpc.VerbStatus:
		return &rpc.NodeStatus{ID: "n1", Groups: []model.GroupStatus{{ID: 1, Name: "kv", Revision: 1, Last: 1}}}, nil
	case rpc.VerbRecoverGroup:
		var args rpc.RecoverGroupArgs
		if err := call.Decode(&args); err != nil || !args.AcceptLoss {
			return nil, &rpc.Error{Code: rpc.CodeUnsupported}
		}
		return &rpc.GroupInfo{Name: "kv"}, n.walk(ctx, new(int))
	case rpc.VerbRestoreGroup:
		if err := n.walk(ctx, new(int)); err != nil {
			return nil, &rpc.Error{Code: rpc.CodeUncertain}
		}
		return nil, call.Send(ctx, &rpc.RestorePart{Group: rpc.GroupInfo{ID: 2, Name: "kv"}})
	case rpc.VerbMembers:
		return &rpc.MembersResult{}, nil
	case rpc.VerbDelete:
		if n.late {
			<-ctx.Done()
			n.mu.Lock()
			n.deleted = 100
			n.mu.Unlock()
		}
		if n.walk(ctx, &n.deleted) != nil {
			return nil, &rpc.Error{Code: rpc.CodeUncertain}
		}
		return &rpc.DeleteResult{Deleted: slowKeys, Revision: 1 + slowKeys}, nil
	case rpc.VerbHash:
		var args rpc.HashArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		if args.MetadataOnly && n.older {
			return &rpc.HashResult{Metadata: []byte("m")}, nil
		} else if args.MetadataOnly {
			return &rpc.HashResult{Metadata: []byte("m"), Hashing: true, HashedKeys: uint64(hashed)}, nil
		}
		return &rpc.HashResult{Hash: []byte("h")}, n.walk(ctx, &n.hashed)
	case rpc.VerbRange:
		var args rpc.RangeArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		return n.read(ctx, args.RangeOptions, deleted)
	}
	return nil, &rpc.Error{Code: rpc.CodeUnsupported}
}

func (n *slowNode) read(ctx context.Context, opts model.RangeOptions, deleted int) (rpc.Message, error) {
	result := &rpc.RangeResult{Revision: model.Revision(1 + deleted)}
	from, to := string(opts.From), string(opts.To)
	if from >= to {
		return result, nil
	}
	if n.writeOnly {
		return nil, &rpc.Error{Code: rpc.CodeDenied}
	}
	if opts.CountOnly && opts.Revision == 0 {
		result.Count = slowKeys
		return result, n.walk(ctx, new(int))
	}
	n.paged.Store(true)
	if opts.Revision != 0 {
		result.Revision = opts.Revision
	}
	for i := int(result.Revision) - 1; i < slowKeys; i++ {
		key := slowKey(i)
		if string(key) < from || string(key) >= to {
			continue
		}
		result.Count++
		if opts.CountOnly {
			continue
		}
		result.Items = []model.Item{{Key: key, Value: []byte("v"), CreateRevision: 1}}
		result.More = i < slowKeys-1
		if deleted == 0 {
			return result, n.step(ctx, i)
		}
		// Another client has written a key behind the delete.
		result.Items = append([]model.Item{{Key: opts.From, CreateRevision: result.Revision}}, result.Items...)
		return result, nil
	}
	return result, nil
}

// pausedReader takes longer than the default timeout to read its first byte.
type pausedReader struct{ strings.Builder }

func (r *pausedReader) Write(p []byte) (int, error) {
	if r.Len() == 0 {
		time.Sleep(slowKeys * slowStep)
	}
	return r.Builder.Write(p)
}

func TestACommandGivesUpOnlyWithoutProgress(t *testing.T) {
	t.Parallel()
	const del, count, list = "del --prefix k/", "range k/ --count-only", "range k/"
	const cutShort = "--timeout 3s ended the command while it was making progress: "
	cases := []struct {
		command   string
		node      *slowNode
		out, says string
	}{
		{list, &slowNode{}, "k/119\tv\n", ""},
		{count, &slowNode{}, "120\n", ""},
		{del, &slowNode{}, "deleted 120, revision 121\n", ""},
		{del, &slowNode{writeOnly: true}, "deleted 120, revision 121\n", ""},
		{"group recover kv --accept-loss", &slowNode{}, "the store kv on -\n", ""},
		{"group restore kv", &slowNode{}, "restored the store kv on -\n", ""},
		{"compare", &slowNode{}, "at revision 1\n", ""},
		{"compare", &slowNode{older: true}, "at revision 1\n", ""},

		{list, &slowNode{hangs: true}, "k/004\tv\n", "is the cluster running"},
		{list, &slowNode{hangs: true}, "k/004\tv\n", "read 5 keys, and then: "},
		{count, &slowNode{hangs: true}, "", "is the cluster running"},
		{del, &slowNode{hangs: true}, "", "deleted at least 5 keys, and then: no progress for 10s"},
		{del, &slowNode{hangs: true, writeOnly: true}, "", "no progress for 10s"},
		{"compare", &slowNode{hangs: true}, "", "at least 5 keys, and then: no progress for 10s"},

		{list + " --timeout 3s", &slowNode{}, "\tv\n", cutShort + "read "},
		{count + " --timeout 3s", &slowNode{}, "", cutShort + "counted "},
		{del + " --timeout 3s", &slowNode{}, "", cutShort + "deleted at least "},
		{del + " --timeout 3s", &slowNode{}, "", "the outcome of the write is unknown"},
		{del + " --timeout 3s", &slowNode{late: true}, "", cutShort + "deleted at least 100 keys"},
		{del + " --timeout 3s", &slowNode{writeOnly: true}, "", cutShort + "the store is at revision "},
		{count + " --timeout 1h", &slowNode{}, "120\n", ""},
		{"compare --timeout 3s", &slowNode{}, "", cutShort + "each node has read at least "},
		{"group recover kv --accept-loss --timeout 1m", &slowNode{}, "the store kv on -\n", ""},
		{"group restore kv --timeout 3s", &slowNode{}, "", "the restore may still complete"},
		{list + " --timeout 5s", &slowNode{hangs: true}, "k/004\tv\n", "is the cluster running"},
	}
	// The cases mostly sleep, so they all run at once.
	results := make([]result, len(cases))
	var running sync.WaitGroup
	for i, c := range cases {
		args := append(strings.Fields(c.command), "--endpoints", sessionWith(t, c.node).endpoints)
		running.Go(func() { results[i] = run(args...) })
	}
	running.Wait()
	for i, c := range cases {
		r := results[i]
		name := fmt.Sprintf("case %d, %s: %s", i, c.command, r.err)
		require.True(t, strings.HasSuffix(r.out, c.out), "%s printed %q", name, r.out)
		if c.command == count+" --timeout 1h" {
			require.False(t, c.node.paged.Load(), "%s scanned twice", name)
		}
		if c.says == "" {
			require.Zero(t, r.status, name)
			require.Empty(t, r.err, name)
			continue
		}
		require.Equal(t, cli.ExitFailed, r.status, name)
		require.Contains(t, r.err, c.says, name)
		require.LessOrEqual(t, strings.Count(r.err, "unknown"), 1, name)
		if !c.node.hangs {
			require.NotContains(t, r.err, "cluster", name)
		}
	}
}

func TestAListingWaitsForItsReader(t *testing.T) {
	t.Parallel()
	page := func(i int, more bool) *rpc.RangeResult {
		return &rpc.RangeResult{Revision: 1, More: more, Items: []model.Item{{Key: slowKey(i), Value: make([]byte, 8192)}}}
	}
	s := scripted(t, map[rpc.Verb][]any{rpc.VerbRange: {page(0, true), page(1, false)}})
	var out pausedReader
	var errs strings.Builder
	status := program().Run(t.Context(), []string{"range", "--endpoints", s.endpoints}, cli.Streams{Out: &out, Err: &errs})
	require.Zero(t, status, errs.String())
	require.Equal(t, 2, strings.Count(out.String(), "\n"))
}

func TestEveryActivityBelongsToAVerb(t *testing.T) {
	t.Parallel()
	var names []string
	for _, v := range program().Verbs {
		names = append(names, v.Name)
	}
	require.Contains(t, activities, "compact")
	for name := range activities {
		require.Contains(t, names, name)
	}
}
