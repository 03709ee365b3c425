package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

func ledgerBackupVerb() cli.Verb {
	return cli.Verb{
		Name: "ledger backup", Args: "DIR [FILE]", Min: 1, Max: 2,
		Short: "back up a store from a stopped node",
		Long: `Reads a store from DIR, the directory of a stopped node, and writes a backup to FILE or standard
output, in the format of "ledgerkv backup". The command loads the latest readable snapshot and
applies the later log entries, including any that were never committed. It prints the index and term
of the last entry that the backup covers. If you run the command on several nodes, keep the backup
with the highest term. If the terms are equal, keep the backup with the highest index.

The file can't hold streams, so the command fails for a store that has any, unless you pass
--keys-only. To keep them, use "ledgerkv recover" instead.

The command stops applying entries at the first damaged entry after the snapshot. If the command detects
that entries may be missing, it exits with an error, but first backs up whatever data it has loaded.
Nothing in DIR is changed. The store is loaded into memory. Under a memory limit (a cgroup or GOMEMLIMIT),
a store on Pebble is copied into $TMPDIR instead, if that has the space.`,
		Examples: [][2]string{
			{"@ ledger backup ledgerkv-dev/n1 store.json", "write the backup to store.json"},
			{"@ ledger backup /var/lib/ledgerkv/n1 --group orders store.json", "select one of several stores"},
		},
		Exits: map[int]string{cli.ExitFailed: "the command failed, or the backup is incomplete"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var o offline
			o.defineWhere(flags)
			keysOnly := flags.Bool("keys-only", false, keysOnlyUsage)
			return func(ctx context.Context, call *cli.Call) error {
				places, err := o.find(call.Args[0])
				if err != nil {
					return err
				}
				if places = slices.DeleteFunc(places, ledgerLocation.isLog); len(places) != 1 {
					return fmt.Errorf("expected one store, found %s: "+
						"name the directory of one node and, with --group, one of its stores", locationNames(places))
				}
				return inspectAll(call, places, func(p ledgerLocation, in *ledger.Inspection) error {
					return backupFromDisk(ctx, call, p, in, *keysOnly)
				})
			}
		},
	}
}

// isLog reports whether the group is known not to be a store.
func (p ledgerLocation) isLog() bool {
	if p.isCatalog() || (p.retired && !p.machine) {
		return true
	}
	id, err := node.ReadIdentity(fs.ReadOnly, p.node)
	return err == nil && slices.ContainsFunc(id.Groups, func(g node.HeldGroup) bool {
		return !g.Machine && datadir.ReplicaName(g.ID) == filepath.Base(p.dir)
	})
}

func locationNames(places []ledgerLocation) string {
	var names []string
	for _, p := range places {
		names = append(names, filepath.Base(p.node)+" "+p.name)
	}
	if names == nil {
		return "none"
	}
	return strings.Join(names, ", ")
}

// backupFromDisk writes the content of a store from its node's disk.
func backupFromDisk(ctx context.Context, call *cli.Call, p ledgerLocation, in *ledger.Inspection, keysOnly bool) error {
	inMemory, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
	if err != nil {
		return err
	}
	store, s, err := replay.Directory{Dir: p.node, InMemory: inMemory}.Salvage(ctx, p.dir, in)
	if err != nil {
		return err
	}
	defer store.Close()
	for _, f := range s.Faults {
		fmt.Fprintf(call.Err, "%s: %v\n", p.named(in), explainFault(f))
	}
	fmt.Fprintf(call.Err, "%s: everything up to entry %d of term %d; the last entries may never have been committed\n",
		p.named(in), s.Last.Index, s.Last.Term)
	err = backupTo(call.Args[1:], call.Out, call.Err, func(w io.Writer) (backup.Found, error) {
		all, streams, err := replay.WriteBackup(ctx, store.Machine, w, keysOnly)
		if errors.Is(err, backup.ErrStreams) {
			return all, fmt.Errorf(`%w. If the cluster can't start, "ledgerkv recover" keeps the streams`, err)
		}
		if streams {
			fmt.Fprintln(call.Err, StreamsNote)
		}
		return all, err
	})
	if err == nil && !s.Complete {
		err = errors.New("the log is damaged: entries after that one may be missing in the backup, " +
			"and another node may have them")
	}
	return err
}
