package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// DigestJSON is a ledger's digest as it is printed.
type DigestJSON struct {
	Dir       string `json:"dir"`
	Node      string `json:"node"`
	Group     string `json:"group"`
	First     uint64 `json:"first"`
	FirstTerm uint64 `json:"first_term"`
	Last      uint64 `json:"last"`
	LastTerm  uint64 `json:"last_term"`
	Begin     uint64 `json:"begin"`
	End       uint64 `json:"end"`
	Checksum  uint32 `json:"checksum"`
	Records   int    `json:"records"`
	Bytes     uint64 `json:"bytes"`
}

func newDigestJSON(p ledgerLocation, in *ledger.Inspection, d ledger.Digest) DigestJSON {
	return DigestJSON{
		Dir: p.dir, Node: string(in.Identity.Node), Group: p.name, First: uint64(d.First.Index),
		FirstTerm: uint64(d.First.Term), Last: uint64(d.Last.Index), LastTerm: uint64(d.Last.Term),
		Begin: uint64(d.Begin), End: uint64(d.End), Checksum: d.Checksum, Records: d.Records,
		Bytes: d.Bytes,
	}
}

func ledgerDigestVerb() cli.Verb {
	return cli.Verb{
		Name: "ledger digest", Args: "DIR", Min: 1, Max: 1,
		Short: "print the log checksums of stopped nodes, to compare replicas",
		Long: `Prints one line for each log under DIR. For a nonempty log, the line shows the first and last index,
the byte positions at which the log begins and ends, and the chained checksum of the last entry.
That checksum also covers all earlier entries, so equal checksums at the same index indicate that
two replicas agree up to that index. Use --at to compare replicas that stopped at different indexes.

The nodes must be stopped, unless you pass --live. The command changes no files. If it cannot compute
a log's checksum, it exits with an error and skips the remaining logs.`,
		Examples: [][2]string{
			{"@ ledger digest ledgerkv-dev", "print the checksums of all logs of all nodes"},
			{"@ ledger digest ledgerkv-dev --group kv --at 1000", "print the checksum of one group at entry 1000"},
		},
		Exits: map[int]string{
			cli.ExitNotFound: "a log does not contain the --at index, or a damaged log has an entry out of sequence",
			cli.ExitFailed:   "a log could not be read, or another error occurred",
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var o offline
			o.define(flags)
			at := flags.Uint64("at", 0, "stop after this `index`; 0 means the end of each log")
			return func(_ context.Context, call *cli.Call) error { return digest(&o, call, raft.Index(*at)) }
		},
	}
}

func digest(o *offline, call *cli.Call, at raft.Index) error {
	all := []DigestJSON{}
	err := o.each(call, func(p ledgerLocation, in *ledger.Inspection) error {
		d, err := in.DigestAt(at)
		var compacted *ledger.CompactedError
		if errors.Is(err, ledger.ErrMismatch) || errors.As(err, &compacted) {
			return cli.Exit(cli.ExitNotFound, fmt.Errorf("%s: %w", p.named(in), err))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.named(in), explainFault(err))
		}
		j := newDigestJSON(p, in, d)
		all = append(all, j)
		if o.out == output.Text {
			_, err = fmt.Fprintf(call.Out, "%s: entries %d to %d, positions %d to %d, checksum %08x\n",
				p.named(in), j.First, j.Last, j.Begin, j.End, j.Checksum)
		}
		return err
	})
	if (err == nil || errors.Is(err, errIncomplete)) && o.out == output.JSON {
		err = errors.Join(err, output.WriteJSON(call.Out, map[string][]DigestJSON{"ledgers": all}))
	}
	return err
}
