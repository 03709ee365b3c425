package backup

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/etcd/importer"
	"github.com/ledgerkv/ledgerkv/secure"
)

// etcdPasswordVariable holds the password for --etcd-user, as it does for etcdctl.
const etcdPasswordVariable = "ETCDCTL_PASSWORD"

func importEtcdVerb() cli.Verb {
	return cli.Verb{
		Name: "import-etcd", Args: "SOURCE", Min: 1, Max: 1,
		Short: "import data from a running etcd or an etcd snapshot",
		Long: `Copies the keys, leases, users and roles of an etcd cluster into a store. SOURCE is a file written
by "etcdctl snapshot save", or the comma-separated addresses (host:port) of a running etcd. A
running etcd can keep serving its clients during the import. The command first copies etcd's data to
temporary files in $TMPDIR, and checks the data against LedgerKV's size limits. Past values of keys
are not copied. The store must have no keys unless you pass --overwrite.

Users and roles are copied before the keys. With --follow, root is copied first, and the others when
you interrupt the command. If etcd requires authentication, the import tries to enable
authentication in the store too, unless you pass --skip-users. When the import enables
authentication, it prints a token for the user root. The import cannot copy users' passwords, except
the password that you supply for --etcd-user. The command reports if it could not copy a user or
role, or could not enable authentication.

The keys get new create and mod revisions, in the same order as in etcd. The store's revision is
raised above etcd's, so a client that resumes a watch from one of etcd's revisions is told that the
revision is compacted. Raising the revision needs admin rights. If the store refuses to raise its
revision, the import prints a warning and continues.

With --follow, the command keeps running after the initial copy. It copies changes to keys and
renews the copied leases until you interrupt it. To move etcd's clients to LedgerKV, wait until the
command prints its first "carried over" line, and then stop the clients. Interrupt the command once
it has printed nothing for a few seconds. Only then start the clients on LedgerKV. If you interrupt
the command before it has copied etcd's latest revision, it exits with an error. It also fails at
the first write in the store that it did not make. Until an import with --follow has copied
everything, the store has the key @import/etcd, and --overwrite refuses to delete such writes.

--timeout does not limit the total duration of the import. After the initial copy, an import with
--follow waits indefinitely if etcd becomes unreachable.`,
		Examples: [][2]string{
			{"@ import-etcd snapshot.db", "import a snapshot"},
			{"@ import-etcd 127.0.0.1:2379", "import the current contents of a running etcd"},
			{"@ import-etcd 127.0.0.1:2379 --follow", "also copy later changes to keys"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var i etcdImport
			i.conn.Define(flags, "kv")
			flags.BoolVar(&i.opts.Overwrite, "overwrite", false, "delete all keys in the store first")
			flags.BoolVar(&i.opts.SkipUsers, "skip-users", false,
				"copy no users and roles, and do not enable authentication")
			flags.BoolVar(&i.follow, "follow", false, "keep copying changes until interrupted")
			flags.StringVar(&i.tls.CA, "etcd-ca", "", "CA certificate `file` for verifying etcd; enables TLS")
			flags.StringVar(&i.tls.Cert, "etcd-cert", "", "client certificate `file` for etcd")
			flags.StringVar(&i.tls.Key, "etcd-key", "", "private key `file` for --etcd-cert")
			flags.StringVar(&i.user, "etcd-user", "",
				"`name[:password]` of an etcd user who can read all keys; the password defaults to $"+
					etcdPasswordVariable)
			return i.run
		},
	}
}

// etcdImport holds the flags of import-etcd.
type etcdImport struct {
	conn   connect.Flags
	opts   importer.Options
	follow bool
	tls    secure.Options
	user   string

	tokenPrinted bool
}

func (i *etcdImport) run(ctx context.Context, call *cli.Call) error {
	store, _, cancel, err := i.conn.Open(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	defer store.Close()
	if output.IsTerminal(call.Err) {
		shown := -1
		i.opts.Progress = func(done float64) {
			if percent := int(100 * done); percent != shown {
				shown = percent
				fmt.Fprintf(output.Unescaped(call.Err), "%d%%\r", percent)
			}
		}
	}
	i.opts.Warn = func(err error) {
		if !errors.Is(err, importer.ErrIncomplete) { // That is the command's error too.
			fmt.Fprintln(call.Err, "warning:", err)
		}
	}
	i.opts.Users = func(users importer.Users) { i.printUsers(call, users) }
	if i.tls.Cert != "" && i.conn.Identity.Name() == "" {
		i.opts.Warn(errors.New("you connect to etcd with a client certificate, but to the store without one; " +
			"if certificates are what protects etcd, set up TLS for the store too"))
	}
	revision, err := i.copy(ctx, call, store)
	switch {
	case errors.Is(err, importer.ErrNotEmpty):
		return fmt.Errorf("%w; --overwrite replaces all its keys with those of etcd", err)
	case errors.Is(err, importer.ErrIncomplete):
		return errors.New(err.Error()) // It is a failure, not an ordinary interrupt.
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted before the copy was complete; import again with --overwrite")
	case err != nil: // one of many requests failed; earlier ones may have copied some keys
		return i.conn.Explain(fault.Reason(err))
	}
	_, err = fmt.Fprintf(call.Out, "copied everything up to revision %d of the etcd\n", revision)
	return err
}

func (i *etcdImport) printUsers(call *cli.Call, users importer.Users) {
	if users.Users+users.Roles > 0 {
		fmt.Fprintf(call.Out, "users copied: %d, roles copied: %d\n", users.Users, users.Roles)
	}
	if users.Token != "" && !i.tokenPrinted {
		i.tokenPrinted = true
		fmt.Fprintln(call.Err, "The store now requires authentication, as etcd does. The token of root can't be "+
			"printed again: keep it in a file that others can't read, for --token-file.")
		fmt.Fprintln(call.Out, "token of root:", users.Token)
	}
}

// copy returns the last etcd revision that it has copied.
func (i *etcdImport) copy(ctx context.Context, call *cli.Call, store importer.Store) (int64, error) {
	source := call.Args[0]
	if _, err := os.Stat(source); err == nil {
		if i.follow {
			return 0, cli.Misuse("--follow needs a running etcd, but %s is a file", source)
		}
		return importer.FromSnapshot(ctx, source, store, i.opts)
	}
	etcd, err := i.dial(source)
	if err != nil {
		return 0, cli.Misuse("%v", err)
	}
	defer etcd.Close()
	if !i.follow {
		return importer.FromEtcd(ctx, etcd, store, i.opts)
	}
	i.opts.Reached = func(revision int64) { fmt.Fprintf(call.Out, "carried over up to revision %d\n", revision) }
	i.opts.Waiting = func(err error) { fmt.Fprintf(call.Err, "waiting for %v\n", err) }
	revision, err := importer.Follow(ctx, etcd, store, i.opts)
	if revision == 0 || !errors.Is(err, context.Canceled) || errors.Is(err, importer.ErrIncomplete) {
		return 0, err
	}
	return revision, nil
}

// dial connects to etcd. It accepts endpoints in the same form as etcdctl.
func (i *etcdImport) dial(endpoints string) (*importer.Etcd, error) {
	opts := importer.DialOptions{Timeout: i.conn.Timeout}
	for endpoint := range strings.SplitSeq(endpoints, ",") {
		endpoint = strings.TrimSuffix(strings.TrimSpace(endpoint), "/")
		address, https := strings.CutPrefix(strings.TrimPrefix(endpoint, "http://"), "https://")
		if _, port, err := net.SplitHostPort(address); err != nil || port == "" ||
			strings.Trim(port, "0123456789") != "" {
			return nil, fmt.Errorf("expected a snapshot file that exists or host:port of an etcd, found %q", endpoint)
		}
		if https {
			opts.TLS = &tls.Config{MinVersion: tls.VersionTLS12} // uses the system's root CAs
		}
		opts.Endpoints = append(opts.Endpoints, address)
	}
	if i.tls != (secure.Options{}) {
		identity, err := secure.Load(i.tls)
		if err != nil {
			return nil, config.NameSettings(err, "", "--etcd-key")
		}
		opts.TLS = identity.ClientConfig()
		opts.TLS.MinVersion = tls.VersionTLS12 // older etcd versions lack TLS 1.3
	}
	var given bool
	if opts.User, opts.Password, given = strings.Cut(i.user, ":"); !given {
		opts.Password = os.Getenv(etcdPasswordVariable)
	}
	return importer.Dial(opts)
}
