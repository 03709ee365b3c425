package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// faultJSON is something wrong with a ledger.
type faultJSON struct {
	Path   string `json:"path,omitempty"`
	Offset int64  `json:"offset"`
	Index  uint64 `json:"index,omitempty"`
	Error  string `json:"error"`
}

// findings are the results of a check: faults, and notes that need no action.
type findings struct {
	Faults []faultJSON `json:"faults,omitempty"`
	// Denied lists the files that weren't checked because permission to read them was denied.
	Denied []string `json:"denied,omitempty"`
	// Doubts may be damage, or what a crash has left.
	Doubts []string `json:"doubts,omitempty"`
	Notes  []string `json:"notes,omitempty"`
}

func (f *findings) fault(err error) {
	if errors.Is(err, os.ErrPermission) {
		f.Denied = append(f.Denied, explainFault(err).Error())
		return
	}
	f.Faults = append(f.Faults, newFaultJSON(err))
}

func (f *findings) note(format string, args ...any) {
	f.Notes = append(f.Notes, fmt.Sprintf(format, args...))
}

// verdict returns the result as one word.
func (f *findings) verdict() string {
	if len(f.Faults) > 0 {
		return "DAMAGED"
	}
	if len(f.Denied) > 0 || len(f.Doubts) > 0 {
		return "not known"
	}
	return "good"
}

func (f *findings) print(w io.Writer) (err error) {
	for _, f := range f.Faults {
		if err == nil && f.Path == "" {
			_, err = fmt.Fprintf(w, "  %s\n", f.Error)
		} else if err == nil {
			_, err = fmt.Fprintf(w, "  %s offset %d, entry %d: %s\n", f.Path, f.Offset, f.Index, f.Error)
		}
	}
	for _, d := range slices.Concat(f.Denied, f.Doubts) {
		if err == nil {
			_, err = fmt.Fprintf(w, "  %s\n", d)
		}
	}
	for _, n := range f.Notes {
		if err == nil {
			_, err = fmt.Fprintf(w, "  harmless: %s\n", n)
		}
	}
	return err
}

// LeftoverJSON is data in a file after the log's end.
type LeftoverJSON struct {
	Path   string `json:"path"`
	Offset int64  `json:"offset"`
	Bytes  int64  `json:"bytes"`
}

// LedgerJSON is a ledger that was verified.
type LedgerJSON struct {
	DigestJSON
	Leftovers []LeftoverJSON `json:"leftovers,omitempty"`
	// Snapshots is how many intact snapshots the group has.
	Snapshots int `json:"snapshots,omitempty"`
	findings
	sound intactLedger
}

// VerifiedJSON is what verify prints.
type VerifiedJSON struct {
	Nodes   []nodeFileJSON `json:"nodes,omitempty"`
	Ledgers []LedgerJSON   `json:"ledgers"`
	Engines []engineJSON   `json:"engines,omitempty"`
	// Catalogs are the nodes' replicas of the cluster's catalog.
	Catalogs []LedgerJSON `json:"catalogs,omitempty"`
	// Advice explains what to do if something is damaged.
	Advice string `json:"advice,omitempty"`
}

// Advice says what to do about a damaged directory.
const Advice = `Leave the directory as it is: nothing in it may be removed, recreated or taken from an older copy.
Start the node: it repairs its logs from its peers, and rebuilds snapshots and engines. If a directory was moved, put
it back first. For a node without peers, or a damaged NODE or JOURNAL, see "A file is damaged" in
docs/operations/recovery.md.
Keep engines if a log has lost entries or a group has no intact snapshot: it may be the only copy of the data.`

func newFaultJSON(err error) faultJSON {
	var corrupt *ledger.CorruptionError
	var unknown *ledger.FormatError
	switch {
	case errors.As(err, &corrupt):
		return faultJSON{corrupt.Path, corrupt.Offset, uint64(corrupt.Index), corrupt.Err.Error()}
	case errors.As(err, &unknown):
		return faultJSON{unknown.Path, unknown.Offset, 0, "unknown format: " + unknown.What}
	}
	return faultJSON{Error: err.Error()}
}

func ledgerVerifyVerb() cli.Verb {
	return cli.Verb{
		Name: "ledger verify", Args: "DIR", Min: 1, Max: 1,
		Short: "check the files of stopped nodes for damage",
		Long: `Checks DIR for damage, and changes nothing. DIR can be a group's directory, a node's data directory,
or the parent of several data directories. For each group, the command checks the log records and
their checksum chain, the GROUP file, the base file (which records where the log begins), the
segment indexes and the snapshots. For a node, it checks the NODE and CLUSTER files, the catalog,
the journal, the syntax of config.json, and Pebble's files if the node uses that engine.
docs/internals/format.md describes these files. A dropped group is checked only if --group names it.

The command prints the problems that it finds; docs/operations/recovery.md explains the repairs. One problem
can hide others. After a crash, the command can mistake damage in a recently written record for the
end of the log. Nonzero bytes past the end of the log do not count as damage, because power
failures, truncations and reused files leave such bytes. Stop the nodes first, or pass --live.`,
		Examples: [][2]string{
			{"@ ledger verify ledgerkv-dev/n1", "check one node"},
			{"@ ledger verify ledgerkv-dev", "check all nodes"},
		},
		Exits: map[int]string{
			cli.ExitFailed: "the output says DAMAGED, a file could not be read, or another error occurred",
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			o := offline{withCatalog: true}
			o.define(flags)
			var source config.Source
			source.Define(flags)
			return func(ctx context.Context, call *cli.Call) error { return verify(ctx, &o, source.File, call) }
		},
	}
}

func verify(ctx context.Context, o *offline, configFile string, call *cli.Call) error {
	places, err := o.find(call.Args[0])
	if err != nil {
		return err
	}
	if n := len(nodesOf(places)); configFile != "" && n != 1 {
		return cli.Misuse("--config is the file of one node, but %s holds %d nodes", call.Args[0], n)
	}
	all, damaged, denied := VerifiedJSON{Ledgers: []LedgerJSON{}}, 0, 0
	report := func(f *findings, print func(io.Writer) error) error {
		damaged, denied = damaged+len(f.Faults), denied+len(f.Denied)
		if o.out == output.Text {
			return print(call.Out)
		}
		return nil
	}
	for _, dir := range nodesOf(places) {
		n := verifyNode(config.Source{Dir: dir, File: configFile}, o.live)
		all.Nodes = append(all.Nodes, n)
		if err := report(&n.findings, n.print); err != nil {
			return err
		}
	}
	for _, p := range places {
		l, err := verifyLedger(ctx, p, o.live)
		if err == nil {
			if p.isCatalog() {
				all.Catalogs = append(all.Catalogs, l)
			} else {
				all.Ledgers = append(all.Ledgers, l)
			}
			err = report(&l.findings, l.print)
		}
		if err != nil {
			return err
		}
	}
	for _, dir := range nodesOf(places) {
		e, err := verifyEngine(ctx, config.Source{Dir: dir, File: configFile}, all.Ledgers, o.live)
		if e != nil {
			all.Engines = append(all.Engines, *e)
			err = report(&e.findings, e.print)
		}
		if err != nil {
			return err
		}
	}
	if damaged > 0 {
		all.Advice = Advice
	}
	if o.out == output.JSON {
		err = output.WriteJSON(call.Out, all)
	} else if damaged > 0 {
		_, err = fmt.Fprintln(call.Out, Advice)
	}
	if err == nil {
		err = faultError(damaged, denied)
	}
	return err
}

// verifyLedger reads a ledger and its snapshots. It fails only when ctx is done.
func verifyLedger(ctx context.Context, p ledgerLocation, live bool) (LedgerJSON, error) {
	l := LedgerJSON{DigestJSON: DigestJSON{Dir: p.dir, Group: p.name}}
	files, _ := filesOf(p.node) // journal errors are reported for the node
	in, err := p.inspect(files)
	switch {
	case errors.Is(err, fs.ErrNotExist) && p.unlisted:
		l.note("the group's replica was not created here: " +
			"a crash interrupted that, and the next start creates it")
		return l, nil
	case errors.Is(err, fs.ErrNotExist):
		l.fault(fmt.Errorf("%s is gone, and with it the replica's votes and what it acknowledged: %w", p.dir, err))
		return l, nil
	case err != nil:
		l.fault(err)
		return l, nil
	}
	d, faults, err := in.Walk(func(ledger.Record) error { return ctx.Err() })
	if err != nil {
		return l, err
	}
	l.DigestJSON = newDigestJSON(p, in, d)
	l.Notes = in.Notes
	for _, f := range faults {
		l.fault(f)
	}
	for _, left := range in.Leftovers {
		l.Leftovers = append(l.Leftovers, LeftoverJSON{left.Path, left.Offset, left.Bytes})
	}
	if len(faults) == 0 {
		state := statemachine.Place{Group: uint64(in.Identity.Group), Epoch: uint64(in.EngineEpoch)}
		l.sound = intactLedger{p.node, state, in.Base.ID.Index, d.Last.Index}
	}
	err = l.verifySnapshots(ctx, p, in, live)
	return l, err
}

func (l *LedgerJSON) print(w io.Writer) error {
	name := l.Dir
	if l.Node != "" {
		name = l.Node + " " + l.Group
	}
	_, err := fmt.Fprintf(w, "%s: %s, %d records, entries %d to %d, positions %d to %d\n",
		name, l.verdict(), l.Records, l.First, l.Last, l.Begin, l.End)
	if err == nil {
		err = l.findings.print(w)
	}
	for _, left := range l.Leftovers {
		if err == nil {
			_, err = fmt.Fprintf(w, "  after the end of the log, and not part of it: %s offset %d, %d bytes\n",
				left.Path, left.Offset, left.Bytes)
		}
	}
	return err
}
