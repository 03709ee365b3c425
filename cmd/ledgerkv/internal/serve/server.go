package serve

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/node"
)

const serverHelp = "" +
	`Runs the node whose data directory is --dir. On SIGHUP, it rereads the configuration file and
applies changes to the log level, retention and some limits. It logs which changes need a restart.

On SIGTERM or an interrupt, a node with --voters hands its vote to a spare, and waits for the copies
of groups that have no majority without the stopping nodes. Every node then transfers leadership,
finishes its requests and, with an archive, takes a last backup. That can take minutes; a second
signal ends it at once. If the node exits with a failure, keep its directory, which may have the
only copy of some writes. See "Closing" in docs/guides/hosting.md.

Settings come from the configuration file. The file is config.json in the data directory, unless
--config names another file. Flags and their environment variables override the file, even
after SIGHUP. Setting a numeric or duration flag to 0 is the same as omitting the flag, except for
--slow-request and --archive-keep. With --init, the command writes the settings to the configuration
file and exits; the file must not exist yet.

The node's ID and the cluster's name cannot be changed after the first start. To form a new cluster,
start all its initial members with the same --seeds or --peers. From then on, the cluster needs only
a majority of its voting members to run. With the same --seeds, a node that has lost its disk
rejoins, and a new node joins if it has the secret or the members have --allow-join. With --voters,
the cluster also hands on the votes of nodes that stop, and forgets those that stay away.

Without a secret or certificates, the node listens only on loopback, except for its admin port. It also
refuses a directory that has run with TLS. --insecure allows both; see docs/operations/security.md.

The default client and admin ports can depend on the peer port; see "Default addresses" in
docs/reference/configuration.md.

The node prints its addresses to standard output once it has started, and logs to standard error.
docs/operations/deploy.md explains how to run a cluster.`

func serverVerb(version string) cli.Verb {
	return cli.Verb{
		Name: "server", Closes: true,
		Short: "run a node",
		Long:  serverHelp,
		Examples: [][2]string{
			{"@ server --dir data --id n1", "run a single node on the default ports"},
			{"@ server --dir data --peer 0.0.0.0:7412 --seeds orders.internal:7412 " +
				"--voters 3 --secret-file orders.secret",
				"run one of any number of replicas, all with this command line"},
			{"@ server --dir data --id n1 --peer host-a:7412 --seeds host-a:7412,host-b:7412,host-c:7412 " +
				"--secret-file orders.secret",
				"found, join or rejoin a cluster; only --id and --peer differ between the nodes"},
			{"@ server --dir data/n1 --id n1 --peers n1=host-a:7412,n2=host-b:7412,n3=host-c:7412 " +
				"--secret-file orders.secret",
				"run one of three nodes; clients connect to host-a:17412"},
			{"@ server --dir data --id n0 --peers 'n0-127.0.0.1:40911;n1-127.0.0.1:40912;n2-127.0.0.1:40913'",
				"list the peers in DLedger's syntax"},
			{"@ server --join --dir data/n4 --id n4 --peer host-d:7412 --client host-d:7411 " +
				"--secret-file orders.secret",
				"start a node for an existing cluster; the node prints the command to add it"},
			{"@ server --rejoin --dir data/n2 --id n2 --peers n1=host-a:7412,n2=host-b:7412,n3=host-c:7412 " +
				"--secret-file orders.secret",
				"start a node that may have lost its disk; if its data is gone, the node rejoins the cluster"},
			{"@ server --init --dir data/n1 --id n1 --peers ... --client host-a:7411 --admin 127.0.0.1:7413 " +
				"--secret-file orders.secret",
				"write config.json, so that later starts need only --dir"},
			{"@ server --check --dir data/n1",
				"validate config.json and the certificates; this also works while the node is running"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var settings config.Flags
			var source config.Source
			flags.StringVar(&source.Dir, "dir", "", "data `directory` of the node (required)")
			source.Define(flags)
			initialise := flags.Bool("init", false, "write the settings to the configuration file and exit")
			check := flags.Bool("check", false, "validate the settings and certificates, print the settings, and exit")
			tether := flags.Bool("until-stdin-closes", false,
				"also exit when standard input closes; the dev command starts its nodes with this flag")
			settings.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				ctx, end := context.WithCancelCause(ctx)
				defer end(nil)
				call.Streams = call.Streams.Until(ctx)
				if source.Dir == "" {
					return cli.Misuse("--dir is required: the node's directory")
				}
				load := requireFile(source, func() (config.Config, error) {
					c, err := loadConfig(source, &settings, call, *initialise)
					if err == nil && !*initialise {
						err = source.Resolve(&c)
					}
					if !*initialise && !*check {
						c.SetName(source.Dir)
					}
					return c, err
				})
				c, err := load()
				if err != nil {
					return err
				}
				if *check {
					return checkConfig(source.Dir, &c, call)
				}
				if *initialise {
					return writeConfig(source, &c, call)
				}
				if *tether {
					go func() {
						_, _ = io.Copy(io.Discard, call.In) // only wait for EOF
						end(errStdinClosed)
					}()
				}
				return serve(ctx, end, source.Dir, version, &c, load, call)
			}
		},
	}
}

// errStdinClosed stops a node whose whole cluster is stopping, so no node is left to take over
// leadership.
var errStdinClosed = errors.New("standard input has closed")

// loadConfig returns the settings of the file and the flags, complete and valid.
func loadConfig(source config.Source, settings *config.Flags, call *cli.Call, fresh bool) (config.Config, error) {
	c, err := source.Load()
	missing := errors.Is(err, os.ErrNotExist)
	switch {
	case err != nil && !missing, missing && !fresh && source.File != "":
		return c, err
	case fresh && !missing:
		return c, fmt.Errorf("%s exists already: change it with an editor, or give another --dir", source.Path())
	case missing && !fresh && !call.AnyGiven(config.Names...):
		return c, fmt.Errorf("%s does not exist, and no settings were given as flags: "+
			"repeat the flags of the node's first start, or save them to the file with --init",
			source.Path())
	}
	if err := settings.Apply(&c); err != nil {
		return c, cli.Misuse("%v", err)
	}
	generatesID := c.ID == "" && c.Voters > 0 && len(c.Peers) == 0
	if generatesID {
		c.ID = string(datadir.NodeName(fs.OS, source.Dir, rand.Uint64()))
	}
	c.SetDefaults()
	if err := c.Validate(); err != nil {
		return c, fmt.Errorf("the settings can't be used:\n%w", err)
	}
	held, err := node.ReadIdentity(nil, source.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return c, nil // the node itself reports what is wrong with its directory
	}
	if err := c.CheckNames(held); err != nil {
		return c, fmt.Errorf("the settings have unsuitable names, which could not be changed later:\n%w", err)
	}
	if generatesID && fresh {
		c.ID = "" // The file may be for all replicas.
	}
	return c, nil
}

func writeConfig(source config.Source, c *config.Config, call *cli.Call) error {
	if err := source.Save(c); err != nil {
		return err
	}
	warnOfMissingSecrets(source, c, call)
	if c.SecretIsInVariable() {
		fmt.Fprintf(call.Err, "note: the secret is not saved, so set $%s at every start\n", config.SecretVariable)
	}
	start := output.ServerCommand(source)
	if c.Insecure {
		fmt.Fprintf(call.Err, "note: --insecure is not saved, so pass it or set $%s at every start\n",
			config.InsecureVariable)
		start += " --insecure"
	}
	warnIfUnprotected(source.Dir, *c, call)
	_, err := fmt.Fprintf(call.Out, "wrote %s; start the node with: %s\n", source.Path(), start)
	return err
}

// warnIfUnprotected warns if the node would refuse to start. That is no error, because the secret may be set only in the
// service's environment.
func warnIfUnprotected(dir string, c config.Config, call *cli.Call) {
	if c.UsesTLS() {
		return
	}
	if err := checkLimits(dir, c); errors.Is(err, listen.ErrUnprotected) {
		fmt.Fprintf(call.Err, "warning: the node will not start with these settings alone: %v\n", err)
	}
}

// warnOfMissingSecrets warns if the saved name of the secret's or the key's file may be its content. That is no error,
// because the file may be installed later.
func warnOfMissingSecrets(source config.Source, c *config.Config, call *cli.Call) {
	warn := func(setting, name string) {
		if _, err := os.Stat(name); name != "" && err != nil {
			fmt.Fprintf(call.Err, "warning: %v; install the file, or remove the value from %s\n",
				fs.SecretFileError(setting, err), source.Path())
		}
	}
	warn("--secret-file", c.SecretFile)
	if c.TLS != nil {
		warn("--tls-key", c.TLS.Key)
	}
}
