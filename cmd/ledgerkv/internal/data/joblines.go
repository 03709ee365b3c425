package data

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const jobLinesHelp = `On a terminal, the output is a table with a header and each message's key, and --msgpack is the
default. In a pipe or with -o text, it has only the fields above, separated by tabs. -o json
includes the key.`

// alignedJobs is how many lines of a table are held in memory to align them.
const alignedJobs = 1000

// jobLines prints jobs or dead letters as text. Only a terminal gets a table, because scripts rely on the plain lines.
type jobLines struct {
	out    io.Writer
	values valueFormat
	// table is nil for plain lines.
	table *tabwriter.Writer
	rows  int
}

func newJobLines(call *cli.Call, values valueFormat, header string) *jobLines {
	l := &jobLines{out: call.Out, values: values}
	if output.IsTerminal(call.Out) && !call.AnyGiven("o") {
		l.values.msgpack = values.msgpack || !call.AnyGiven("msgpack")
		l.table = tabwriter.NewWriter(call.Out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(l.table, header+"\tKEY\tBODY")
	}
	return l
}

// print prints fields, which are separated by tabs, and then the message.
func (l *jobLines) print(fields string, m *model.Message) error {
	body := l.values.onLine(m.Body)
	if l.table == nil {
		_, err := fmt.Fprintf(l.out, "%s\t%s\n", fields, body)
		return err
	}
	fmt.Fprintf(l.table, "%s\t%s\t%s\n", fields, output.OrDash(string(m.Key)), body)
	l.rows++
	if l.rows%alignedJobs == 0 {
		return l.flush()
	}
	return nil
}

func (l *jobLines) flush() error {
	if l.table == nil {
		return nil
	}
	return l.table.Flush()
}

func timeOrDash(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}
