package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

func compareVerb() cli.Verb {
	return cli.Verb{
		Name:  "compare",
		Short: "check a store's replicas for differences",
		Long: `Compares the replicas of a running store. The comparison covers the keys as of one revision, and the
leases, sessions, users, quotas and stream metadata. Stream messages are not read. The command
requires admin rights. Each node reads all its keys. The command fails if it can't reach a member.` + connect.WorkHelp,
		Examples: [][2]string{{"@ compare", "compare the replicas of the store kv"}},
		Exits: map[int]string{
			cli.ExitUnequal: "two replicas differ",
			cli.ExitFailed:  "the comparison could not be completed",
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return conn.WithLengthyWork(ctx, call, func(ctx context.Context, c *client.Client, w *connect.Work) error {
					brief, cancel := connect.Brief(ctx)
					defer cancel()
					nodes, err := askNodes(brief, c, conn.Group)
					if err != nil {
						return err
					}
					nodes = withoutUnusedDefaults(&conn, nodes)
					watched := &watchedHasher{Client: c, work: w, scans: map[string]*scan{}}
					result, err := compareReplicas(ctx, watched, nodes)
					if err != nil {
						return err
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, result)
					}
					return result.print(call.Out)
				})
			}
		},
	}
}

// hasher is the part of a client that hashes replicas.
type hasher interface {
	HashAt(ctx context.Context, endpoint string, revision model.Revision) (client.StateHash, error)
	MetadataHashAt(ctx context.Context, endpoint string) (client.StateHash, error)
}

// agreementJSON describes replicas that were found to be equal.
type agreementJSON struct {
	Nodes    []string `json:"nodes"`
	Revision uint64   `json:"revision"`
}

func (a agreementJSON) print(w io.Writer) error {
	_, err := fmt.Fprintf(w, "no differences between %d replicas; keys compared at revision %d\n",
		len(a.Nodes), a.Revision)
	return err
}

// compareReplicas compares the nodes that have the store. Each of nodes must list no other group.
func compareReplicas(ctx context.Context, c hasher, nodes []NodeJSON) (agreementJSON, error) {
	var result agreementJSON
	var replicas []NodeJSON
	var unreachable error
	for _, n := range nodes {
		switch {
		case !n.Reachable:
			unreachable = errors.Join(unreachable, fmt.Errorf("%s was not compared: %s", n.Client, n.Error))
		case len(n.Groups) > 0:
			if revision := uint64(n.Groups[0].Revision); len(replicas) == 0 || revision < result.Revision {
				result.Revision = revision
			}
			replicas, result.Nodes = append(replicas, n), append(result.Nodes, n.ID)
		}
	}
	if len(replicas) == 0 {
		return result, errors.Join(errors.New("no node that responds has the store"), unreachable)
	}
	err := compareKeys(ctx, c, replicas, model.Revision(result.Revision))
	if err == nil {
		err = compareMetadata(ctx, c, replicas)
	}
	if err == nil {
		err = cmp.Or(unreachable, checkAllCompared(replicas, result.Nodes))
	}
	return result, err
}

// checkAllCompared fails if a member was not asked, for example because it has no client address.
func checkAllCompared(replicas []NodeJSON, compared []string) error {
	newest := slices.MaxFunc(replicas, func(a, b NodeJSON) int {
		return cmp.Compare(a.Groups[0].Commit, b.Groups[0].Commit)
	})
	for _, m := range newest.Groups[0].Members {
		if !slices.Contains(compared, m.ID) && !slices.Contains(compared, string(node.NodeID(m.ID).Name())) {
			return fmt.Errorf("the member %s was not compared; add its client address to --endpoints", m.ID)
		}
	}
	return nil
}

// hashAll asks all nodes at the same time.
func hashAll(nodes []NodeJSON, hash func(endpoint string) (client.StateHash, error)) ([]client.StateHash, error) {
	hashes, errs := make([]client.StateHash, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		all.Go(func() {
			if hashes[i], errs[i] = hash(cmp.Or(n.endpoint, n.Client)); errs[i] != nil {
				errs[i] = fmt.Errorf("%s was not compared: %w", n.ID, errs[i])
			}
		})
	}
	all.Wait()
	return hashes, errors.Join(errs...)
}

func compareKeys(ctx context.Context, c hasher, nodes []NodeJSON, revision model.Revision) error {
	if revision == 0 { // a replica has no keys yet
		return nil
	}
	hashes, err := hashAll(nodes, func(endpoint string) (client.StateHash, error) {
		return c.HashAt(ctx, endpoint, revision)
	})
	if err != nil {
		return err
	}
	for i, h := range hashes {
		if !bytes.Equal(h.Hash, hashes[0].Hash) {
			return cli.Exit(cli.ExitUnequal,
				fmt.Errorf("the keys of %s and %s differ at revision %d", nodes[0].ID, nodes[i].ID, revision))
		}
	}
	return nil
}

// comparePause is the time between two attempts to find replicas in the same state.
const comparePause = 20 * time.Millisecond

// compareMetadata samples the nodes until each has reported a hash that the first node has also
// reported, or until two report different hashes at the same index. Different hashes at different
// indexes prove nothing.
func compareMetadata(ctx context.Context, c hasher, nodes []NodeJSON) error {
	ctx, cancel := connect.Brief(ctx)
	defer cancel()
	type sample struct{ node, hash string }
	atIndex, seen, agreed := map[model.Index]sample{}, map[sample]bool{}, map[string]bool{}
	for {
		hashes, err := hashAll(nodes, func(endpoint string) (client.StateHash, error) {
			return c.MetadataHashAt(ctx, endpoint)
		})
		if err != nil {
			return err
		}
		for i, h := range hashes {
			s := sample{nodes[i].ID, string(h.Metadata)}
			if s.hash == "" {
				// Such nodes would agree, whatever they store.
				return fmt.Errorf("%s sent no hash of its leases, sessions, users, quotas and streams: upgrade it", s.node)
			}
			if other, ok := atIndex[h.MetadataApplied]; ok && other.hash != s.hash {
				return cli.Exit(cli.ExitUnequal, fmt.Errorf(
					"the leases, sessions, users, quotas or streams of %s and %s differ at index %d",
					other.node, s.node, h.MetadataApplied))
			}
			atIndex[h.MetadataApplied] = s
			seen[s] = true
			for _, n := range nodes {
				agreed[n.ID] = agreed[n.ID] || (seen[sample{nodes[0].ID, s.hash}] && seen[sample{n.ID, s.hash}])
			}
		}
		open := slices.IndexFunc(nodes, func(n NodeJSON) bool { return !agreed[n.ID] })
		if open < 0 {
			return nil
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 10*comparePause {
			return fmt.Errorf("the keys are equal, but %s and %s were never at the same index, so their leases, "+
				"sessions, users, quotas and streams were not compared; try a longer --timeout", nodes[0].ID, nodes[open].ID)
		}
		select {
		case <-time.After(comparePause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
