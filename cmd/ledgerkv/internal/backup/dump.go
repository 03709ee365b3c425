package backup

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// EntryJSON is a record as dump prints it.
type EntryJSON struct {
	Node       string  `json:"node"`
	Group      string  `json:"group"`
	Index      uint64  `json:"index"`
	Term       uint64  `json:"term"`
	Kind       string  `json:"kind"`
	Position   uint64  `json:"position"`
	Time       string  `json:"time"`
	Length     int     `json:"length"`
	BodyLength int     `json:"body_length"`
	BodyCRC    uint32  `json:"body_crc"`
	Checksum   uint32  `json:"checksum"`
	Body       *string `json:"body,omitempty"`
	BodyBase64 *string `json:"body_base64,omitempty"`
}

// dump holds the flags of "ledger dump".
type dump struct {
	offline
	from, to uint64
	bodies   bool
}

func ledgerDumpVerb() cli.Verb {
	return cli.Verb{
		Name: "ledger dump", Args: "DIR", Min: 1, Max: 1,
		Short: "print the log entries of a stopped node",
		Long: `Prints the entries of the logs under DIR. DIR can be a group's directory, a node's data directory,
or the parent of several data directories. A line shows the entry's index, term, kind, byte position
in the log, and append time. The next fields are the length of the whole stored entry, the length of
its body (both in bytes), and the body's CRC. After the CRC comes a chained checksum, which covers
this entry and all earlier entries.

The node must be stopped, unless you pass --live. The command changes no files. If it reports
damage, it exits with an error; run "ledger verify" for details.`,
		Examples: [][2]string{
			{"@ ledger dump ledgerkv-dev/n1 --group log --bodies", "print a log with its bodies"},
			{"@ ledger dump ledgerkv-dev/n1 --from 100 --to 110 -o json", "print a range of entries as JSON lines"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var d dump
			d.define(flags)
			flags.Uint64Var(&d.from, "from", 0, "start at this `index`")
			flags.Uint64Var(&d.to, "to", 0, "stop after this `index`; 0 means the end of the log")
			flags.BoolVar(&d.bodies, "bodies", false,
				"also print the bodies; in text output, an unprintable body is quoted")
			return d.run
		},
	}
}

// errStopIteration stops the iteration at the last requested entry.
var errStopIteration = errors.New("enough")

func (d *dump) run(ctx context.Context, call *cli.Call) error {
	w := bufio.NewWriter(call.Out)
	damaged, denied := 0, 0
	err := d.each(call, func(p ledgerLocation, in *ledger.Inspection) error {
		if d.out == output.Text {
			fmt.Fprintf(w, "# %s: %s\n# index term kind position time length body body-crc checksum\n",
				p.named(in), p.dir)
		}
		_, faults, err := in.Walk(func(r ledger.Record) error {
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case uint64(r.ID.Index) < d.from:
				return nil
			case d.to != 0 && uint64(r.ID.Index) > d.to:
				return errStopIteration
			}
			return d.line(w, p, in, r)
		})
		for _, f := range faults {
			if errors.Is(f, os.ErrPermission) {
				denied++
			} else {
				damaged++
			}
			fmt.Fprintf(call.Err, "%s: %v\n", p.named(in), explainFault(f))
		}
		if errors.Is(err, errStopIteration) {
			err = nil
		}
		return err
	})
	if ferr := w.Flush(); err == nil {
		err = ferr
	}
	if err == nil {
		err = faultError(damaged, denied)
	}
	return err
}

// faultError reports the number of damaged places or, if there are none, that permission to read
// was denied.
func faultError(damaged, denied int) error {
	switch {
	case damaged == 1:
		return errors.New("one place is damaged")
	case damaged > 1:
		return fmt.Errorf("%d places are damaged", damaged)
	case denied > 0:
		return errors.New("not everything could be read; try again as the owner of the files")
	}
	return nil
}

func (d *dump) line(w *bufio.Writer, p ledgerLocation, in *ledger.Inspection, r ledger.Record) error {
	at := time.Unix(0, r.Time).UTC().Format(time.RFC3339Nano)
	kind := output.KindName(uint8(r.Kind))
	if d.out == output.JSON {
		j := EntryJSON{
			Node: string(in.Identity.Node), Group: p.name, Index: uint64(r.ID.Index),
			Term: uint64(r.ID.Term), Kind: kind, Position: uint64(r.Position), Time: at, Length: len(r.Raw),
			BodyLength: len(r.Body), BodyCRC: uint32(r.BodyCRC), Checksum: r.Checksum,
		}
		if d.bodies {
			j.Body, j.BodyBase64 = text.OrBase64(r.Body)
		}
		return output.WriteJSONLine(w, j)
	}
	_, err := fmt.Fprintf(w, "%d %d %s %d %s %d %d %08x %08x",
		r.ID.Index, r.ID.Term, kind, r.Position, at, len(r.Raw), len(r.Body), uint32(r.BodyCRC), r.Checksum)
	if err == nil && d.bodies {
		_, err = fmt.Fprintf(w, " %s", text.OnLine(r.Body))
	}
	if err == nil {
		err = w.WriteByte('\n')
	}
	return err
}
