package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/suite"
	"github.com/ledgerkv/ledgerkv/internal/benchclient"
)

// cleanTimeout limits the time for deleting the benchmark's keys.
const cleanTimeout = time.Minute

func benchVerb() cli.Verb {
	return cli.Verb{
		Name: "bench", Closes: true,
		Short: "benchmark a running cluster",
		Long: `Puts a running cluster under load and reports throughput and latency as text, JSON and HTML.

The benchmark writes keys with the prefix "` + load.KeyPrefix + `" and deletes every key with that prefix at the end, so
do not keep your own data there. Log workloads run only if you name them in --workloads, because the
entries that they append stay in the log.

Use --workers to set the number of concurrent callers, or --rates to set the request rate. Each
value that you give these flags is called a load level. Some workloads, such as those for streams
and failover, cannot use a running cluster and are skipped. Ctrl-C stops the benchmark early;
--timeout does not. bench/README.md explains the figures and the full benchmark suite.`,
		Examples: [][2]string{
			{"@ bench --quick", "run a sample of the workloads"},
			{"@ bench --workloads put,get --workers 1,64 --window 10s --runs 3",
				"run two workloads at two load levels"},
			{"@ bench --workloads put-rate --rates 500,5000",
				"put 500, then 5,000 keys per second; latency is measured from each put's scheduled time"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var to connect.Flags
			to.Define(flags, "kv")
			log := flags.String("log", "log", "`name` of the log for log workloads")
			settings := suite.Define(flags, true)
			flags.Lookup("profiles").Usage = "`directory` for CPU and allocation profiles of the benchmark's client"
			flags.Lookup("quick").Usage = "run a sample of the workloads, with a default --budget of 4m30s"
			flags.Lookup("workloads").Usage = "comma-separated `names` of workloads; --list shows them"
			flags.Lookup("list").Usage = "list the workloads instead of measuring"
			flags.Lookup("workers").Usage = "comma-separated `numbers` of concurrent callers, " +
				"for workloads that vary that number (default depends on the workload)"
			flags.Lookup("runs").Usage = "`number` of times to run each workload; the report shows medians"
			flags.Lookup("scale").Usage = "multiply the size of each data set by this `factor` (at most 1); " +
				"no data set shrinks below 100 keys or log entries"
			quick := map[string]string{"window": "1s", "warm-up": "500ms", "runs": "2", "scale": "0.2"}
			for name, value := range quick {
				flags.Lookup(name).Usage += "; --quick lowers the default to " + value
			}
			return func(ctx context.Context, call *cli.Call) error {
				token, err := to.LoadCredentials()
				if err != nil {
					return err
				}
				systems := []load.System{&benchclient.Running{
					Endpoints: to.Addresses(), Cluster: to.Cluster, Group: to.Group, Log: *log,
					TLS: to.Identity, Token: token,
				}}
				if served, status := suite.ServeChild(systems); served {
					if status != cli.ExitDone {
						return errors.New("measuring failed; see above")
					}
					return nil
				}
				return measureRunning(ctx, &to, settings, flags, systems, call)
			}
		},
	}
}

// measureRunning benchmarks a running cluster, and then deletes the benchmark's keys.
func measureRunning(
	ctx context.Context, to *connect.Flags, settings *suite.Settings, flags *flag.FlagSet, systems []load.System,
	call *cli.Call,
) error {
	measures := settings.From == "" && !settings.List
	if measures { // report an unreachable cluster at once
		if err := to.With(ctx, func(ctx context.Context, c *client.Client) error {
			_, err := c.Status(ctx)
			return err
		}); err != nil {
			return err
		}
	}
	err := suite.Run(ctx, settings, flags, systems, output.Unescaped(call.Out))
	var misuse *suite.MisuseError
	if errors.As(err, &misuse) {
		return cli.Misuse("%v", misuse)
	}
	if measures {
		err = errors.Join(err, clean(to))
	}
	return err
}

// clean deletes the benchmark's keys, even if the run was interrupted.
func clean(to *connect.Flags) error {
	ctx, cancel := context.WithTimeout(context.Background(), cleanTimeout)
	defer cancel()
	removing := *to
	removing.Timeout = cleanTimeout
	return removing.With(ctx, func(ctx context.Context, c *client.Client) error {
		if _, err := c.DeletePrefix(ctx, []byte(load.KeyPrefix)); err != nil {
			return fmt.Errorf("deleting the benchmark's keys, which begin with %q: %w", load.KeyPrefix, err)
		}
		return nil
	})
}
