package data

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

func topVerb() cli.Verb {
	return cli.Verb{
		Name:  "top",
		Short: "show the busiest keys and clients",
		Long: `Counts a store's requests on every reachable node for the duration of --for, and prints the keys and
clients with the most reads and the most writes. The counts include requests on the client port and
the etcd port. They also include embedded calls such as Get, Put and Txn on the stores of a kv.Host,
but not reads through a kv.View. A transaction adds to the count of every key that it compares, and
of every key in its Then and Else branches. A request for a range of keys is listed under the
range's start key. The command requires admin rights.

A redirected request counts on each node that it reaches. Long keys are truncated to the length
given in docs/reference/limits.md. If the requests involve many different keys or clients, the reported counts
can be too low. The output then states the largest possible undercount.

--timeout does not limit the time for counting.`,
		Examples: [][2]string{
			{"@ top", "show the busiest keys and clients"},
			{"@ top --for 1m --limit 30", "count for a minute, and print longer lists"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			window := flags.Duration("for", 5*time.Second, "how long to count, at most 5m")
			limit := flags.Int("limit", 10, "maximum `number` of rows in each list, from 1 to 1000")
			return func(ctx context.Context, call *cli.Call) error {
				if *window < time.Millisecond || *window > inspect.MaxWindow {
					return cli.Misuse("--for: expected 1ms to %v, found %v", inspect.MaxWindow, *window)
				}
				if *limit < 1 || *limit > inspect.MaxRows {
					return cli.Misuse("--limit: expected 1 to %d, found %d", inspect.MaxRows, *limit)
				}
				return conn.With(ctx, func(limited context.Context, c *client.Client) error {
					nodes, err := connect.FindReplicas(limited, c, conn.Group)
					if err != nil {
						return err
					}
					stop := countDown(output.NewProgressLine(call.Err, ""), *window)
					answers, err := connect.AskReplicas[rpc.BusiestResult](ctx, nodes, rpc.VerbBusiest,
						&rpc.BusiestArgs{Duration: *window})
					stop()
					if err != nil {
						return err
					}
					nodes.Warn(call.Err)
					top := mergeTop(answers, *limit)
					top.Missing = nodes.Missing
					if out == output.JSON {
						return output.WriteJSON(call.Out, top)
					}
					return top.print(call.Out)
				})
			}
		},
	}
}

// countDown shows the time that is left, until stop is called.
func countDown(progress *output.ProgressLine, d time.Duration) (stop func()) {
	end, quit, done := time.Now().Add(d), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		defer progress.Clear()
		for {
			select {
			case <-quit:
				return
			case <-time.After(200 * time.Millisecond):
			}
			if left := time.Until(end).Round(time.Second); left > 0 {
				progress.Show(fmt.Sprintf("counting requests, %v left", left))
			}
		}
	}()
	return func() { close(quit); <-done }
}

type topJSON struct {
	Seconds float64     `json:"seconds"`
	Reads   trafficJSON `json:"reads"`
	Writes  trafficJSON `json:"writes"`
	// Missing are the nodes whose requests were not counted.
	Missing []string `json:"missing_nodes"`
}

type trafficJSON struct {
	Requests uint64           `json:"requests"`
	Keys     []busyKeyJSON    `json:"keys"`
	Clients  []busyClientJSON `json:"clients"`
	// KeyError and ClientError are the most by which a count may be too low.
	KeyError    uint64 `json:"key_error"`
	ClientError uint64 `json:"client_error"`
}

type busyKeyJSON struct {
	Key       *string `json:"key,omitempty"`
	KeyBase64 *string `json:"key_base64,omitempty"`
	Kind      string  `json:"kind"`
	Count     uint64  `json:"count"`
	name      string
}

type busyClientJSON struct {
	clientJSON
	Count uint64 `json:"count"`
}

// clientJSON identifies a sender of requests. Unknown fields are omitted.
type clientJSON struct {
	Host    string `json:"host,omitempty"`
	PID     uint64 `json:"pid,omitempty"`
	Program string `json:"program,omitempty"`
	OSUser  string `json:"os_user,omitempty"`
	User    string `json:"user,omitempty"`
	Address string `json:"address,omitempty"`
	Port    string `json:"port,omitempty"`
}

func describeClient(c rpc.Client) clientJSON {
	return clientJSON{Host: c.Process.Host, PID: c.Process.PID, Program: c.Process.Program, OSUser: c.Process.Account,
		User: c.User, Address: c.Address, Port: c.Port}
}

const clientColumns = "HOST\tPROCESS\tOS USER\tUSER\tADDRESS\tPORT"

// columns returns the cells under clientColumns.
func (c clientJSON) columns() string {
	process := "-"
	if c.PID != 0 {
		process = fmt.Sprintf("%s[%d]", output.OrDash(c.Program), c.PID)
	}
	return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s",
		output.OrDash(c.Host), process, output.OrDash(c.OSUser),
		output.OrDash(c.User), output.OrDash(c.Address), output.OrDash(c.Port))
}

func mergeTop(answers []*rpc.BusiestResult, limit int) topJSON {
	var top topJSON
	var reads, writes []rpc.Traffic
	for _, a := range answers {
		top.Seconds = max(top.Seconds, a.Duration.Seconds())
		reads, writes = append(reads, a.Reads), append(writes, a.Writes)
	}
	top.Reads, top.Writes = mergeTraffic(reads, limit), mergeTraffic(writes, limit)
	return top
}

var keyKinds = map[rpc.KeyKind]string{rpc.OneKey: "key", rpc.KeyRange: "range", rpc.OneStream: "stream"}

func mergeTraffic(nodes []rpc.Traffic, limit int) trafficJSON {
	sum := trafficJSON{Keys: []busyKeyJSON{}, Clients: []busyClientJSON{}}
	keys, clients := map[rpc.KeyCount]uint64{}, map[clientJSON]uint64{}
	for _, t := range nodes {
		sum.Requests += t.Requests
		sum.KeyError += t.KeyError
		sum.ClientError += t.ClientError
		for _, k := range t.Keys {
			keys[rpc.KeyCount{Name: k.Name, Kind: k.Kind}] += k.Count
		}
		for _, c := range t.Clients {
			clients[describeClient(c.Client)] += c.Count
		}
	}
	for _, k := range mostFrequent(keys, limit, func(k rpc.KeyCount) string { return k.Name + keyKinds[k.Kind] }) {
		row := busyKeyJSON{Kind: keyKinds[k.Kind], Count: keys[k], name: k.Name}
		row.Key, row.KeyBase64 = text.OrBase64([]byte(k.Name))
		sum.Keys = append(sum.Keys, row)
	}
	for _, c := range mostFrequent(clients, limit, clientJSON.columns) {
		sum.Clients = append(sum.Clients, busyClientJSON{c, clients[c]})
	}
	return sum
}

// mostFrequent returns the elements with the highest counts. Their names break ties.
func mostFrequent[T comparable](counts map[T]uint64, limit int, name func(T) string) []T {
	all := slices.SortedFunc(maps.Keys(counts), func(a, b T) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(name(a), name(b)))
	})
	return all[:min(len(all), limit)]
}

func (top topJSON) print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "%d reads and %d writes in %.1f s\n", top.Reads.Requests, top.Writes.Requests, top.Seconds)
	top.Reads.print(t, "READS", max(top.Seconds, 0.001))
	top.Writes.print(t, "WRITES", max(top.Seconds, 0.001))
	return t.Flush()
}

func (t trafficJSON) print(w io.Writer, title string, seconds float64) {
	note := func(slack uint64) {
		if slack > 0 {
			fmt.Fprintf(w, "(each count may be up to %d too low)\n", slack)
		}
	}
	if len(t.Keys) > 0 {
		fmt.Fprintf(w, "\n%s\tPER SECOND\tKIND\tKEY\n", title)
	}
	for _, k := range t.Keys {
		fmt.Fprintf(w, "%d\t%.1f\t%s\t%s\n", k.Count, float64(k.Count)/seconds, k.Kind, text.OnLine([]byte(k.name)))
	}
	note(t.KeyError)
	if len(t.Clients) > 0 {
		fmt.Fprintf(w, "\n%s\tPER SECOND\t%s\n", title, clientColumns)
	}
	for _, c := range t.Clients {
		fmt.Fprintf(w, "%d\t%.1f\t%s\n", c.Count, float64(c.Count)/seconds, c.columns())
	}
	note(t.ClientError)
}
