package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// omittedArguments completes the commands that a sentence names without their arguments.
var omittedArguments = map[string]string{
	"ledgerkv backup list":      "ARCHIVE",
	"ledgerkv cert node --join": "n1 host-a",
	"ledgerkv compact":          "1",
	"ledgerkv ledger backup":    "DIR store.json --group kv",
	"ledgerkv member address":   "n1=host-a:7412",
	"ledgerkv reinstate":        "--dir DIR",
	"ledgerkv server":           "--dir new --id n1",
	"ledgerkv stream":           "list",
	"ledgerkv stream dead":      "jobs mailer",
	"ledgerkv stream jobs":      "jobs mailer",
	"ledgerkv stream pause":     "jobs mailer",
	"ledgerkv stream resume":    "jobs mailer",
}

// refusals has what the commands print that their page shows to be refused.
var refusals = map[string]string{
	"ledgerkv put topics/orders hello": "may not",
	"ledgerkv group recover orders":    "confirm with --accept-loss",
}

// scenarios are by the name of their page.
var scenarios = map[string]scenario{
	"backup.md": {
		setup: func(o *operator) {
			o.startWithAKey()
			o.createAgeKey()
		},
		before: preparations{
			"ledgerkv backup create --take-over": func(o *operator) {
				o.values["--take-over"] = "--take-over --recipient $$RECIPIENT" // as the sentence before it says
			},
			"ledgerkv restore": func(o *operator) { o.startCluster(1) },
		},
	},
	"console.md": {slow: true},
	"deploy.md": {
		slow:  true,
		setup: func(*operator) {},
		before: preparations{
			"export LEDGERKV_ENDPOINTS": func(o *operator) {
				o.startCluster(3, "--voters", "3", "--secret-file", o.path("orders.secret"))
			},
			"ledgerkv status --endpoints": func(o *operator) {
				// The page begins a new shell here. Its export would make a new secret for each command.
				o.prelude += "unset LEDGERKV_SECRET_FILE; LEDGERKV_SECRET=$(<orders.secret)\n"
			},
		},
	},
	"disk-space.md": {
		setup: (*operator).startWithAKey,
		before: preparations{
			"ledgerkv quota set --group acme": func(o *operator) { o.good("group", "create", "acme") },
		},
	},
	"inspecting.md": {
		slow:  true,
		setup: (*operator).startShop,
		before: preparations{
			"ledgerkv compact --older-than": func(o *operator) {
				o.values["1h"] = "1s" // An age can't exceed the time that a node has run.
				eventually(o.t, "the node has run for a second", func() bool {
					return o.run("compact", "--older-than", "1s", "--dry-run").status == 0
				})
			},
			"ledgerkv drain": func(o *operator) {
				o.values["/var/lib/app"] = o.nodeDir(1)
				o.values["DIR"] = o.nodeDir(1)
				o.startCluster(3)
			},
			"ledgerkv get topics/orders --dir": (*operator).stopCluster,
		},
	},
	"kubernetes.md": {slow: true, setup: func(o *operator) {
		o.startCluster(3)
		o.values["ledgerkv-4"] = "n3"
		o.values["ledgerkv-3"] = "n2"
	}},
	"logging.md": {setup: func(o *operator) { succeed(o.t, "server", "--init", "--dir", o.path("data")) }},
	"membership.md": {
		slow:  true,
		files: preparations{"ledgerkv server": (*operator).createSecret},
		setup: func(o *operator) {
			o.startCluster(4, "--voters", "3")
			o.values["NODE"] = "n4"
		},
		before: preparations{
			"ledgerkv member remove n3": func(o *operator) { o.startCluster(3) },
			"ledgerkv member add n4": func(o *operator) {
				o.stopNode(3)
				o.configure(4, "--join", "--election", longElection.String())
				o.startNode(4)
				o.running[4].line(o.t, "n4 is in no group yet")
			},
			"ledgerkv member demote n3": func(o *operator) { o.startCluster(3) },
			"ledgerkv member address n3": func(o *operator) {
				o.stopNode(3)
				o.startNode(3, "--peer", o.port(5, 2))
			},
		},
	},
	"memory.md": {setup: (*operator).startWithAKey},
	"placed-groups.md": {slow: true, setup: func(o *operator) {
		o.startCluster(4, "--voters", "3")
		o.values["n6"] = "n4"
	}},
	"recovery.md": {
		slow: true,
		setup: func(o *operator) {
			o.startWithAKey()
			o.good("put", "topics/payments", "v")
			o.good("del", "topics/orders")
			o.values["DIR"] = o.nodeDir(1)
		},
		before: preparations{
			"ledgerkv group restore acme": func(o *operator) {
				o.startArchiving("dropped", "acme")
				o.good("group", "drop", "acme")
			},
			"for name in": (*operator).restoreOnlyDeclaredGroups,
			"ledgerkv group restore acme-copy": func(o *operator) {
				o.startArchiving("earlier", "acme")
				o.values[`"24h ago"`] = `"$$THEN"` // A value is a template, in which $$ is a dollar sign.
				o.env = append(o.env, "THEN="+time.Now().Format(time.RFC3339Nano))
				o.backUp("earlier")
			},
			"ledgerkv ledger verify": (*operator).stopCluster,
			"ledgerkv status":        func(o *operator) { o.startCluster(3) },
			"ledgerkv reinstate":     (*operator).markStoppedByATrial,
			"ledgerkv backup create": func(o *operator) {
				o.good("put", "k", "v")
				o.values["--take-over"] = "--take-over --recipient " + o.createAgeKey()
			},
			"ledgerkv group recover orders": (*operator).loseAPlacedGroup,
			"ledgerkv recover --dry-run": func(o *operator) {
				o.stopCluster()
				o.values["data/n1"] = o.nodeDir(1)
				o.values["/mnt/n2"] = o.nodeDir(2)
			},
			"ledgerkv backup restore s3": func(o *operator) {
				require.NoError(o.t, os.RemoveAll(o.nodeDir(1)))
				o.configure(1)
			},
			"ledgerkv compare": func(o *operator) { o.startCluster(3) },
		},
	},
	"reload.md": {setup: func(o *operator) { succeed(o.t, "server", "--init", "--dir", o.path("data/n1")) }},
	"security.md": {
		slow: true,
		files: preparations{
			"ledgerkv server --init": func(o *operator) {
				for _, name := range []string{"ca.crt", "n1.crt", "n1.key"} {
					require.NoError(o.t, os.Link(o.path("certs/"+name), o.path(name)))
				}
			},
		},
		setup: func(*operator) {},
		before: preparations{
			"ledgerkv status": func(o *operator) { o.startCluster(1, "--secret-file", o.path("orders.secret")) },
			"ledgerkv user add cluster-secret": func(o *operator) {
				o.env = []string{"LEDGERKV_SECRET_FILE=orders.secret"}
			},
			"ledgerkv cert ca": func(o *operator) { o.env = nil },
			"ledgerkv role set": func(o *operator) {
				o.startCluster(3, "--tls-ca", o.path("ca.crt"),
					"--tls-cert", o.path("certs/NODE.crt"), "--tls-key", o.path("certs/NODE.key"))
			},
		},
	},
	"security/quotas.md": {setup: (*operator).startWithUsers},
	"monitoring.md":      {files: preparations{"ledgerkv cert ca": (*operator).createSecret}},
	"security/ports.md":  {files: preparations{"ledgerkv cert ca": (*operator).createSecret}},
	"security/tls.md": {setup: func(o *operator) {
		o.createSecret()
		o.values["DIR"] = o.path("n1")
		succeed(o.t, "server", "--init", "--dir", o.path("n1"), "--client", "host-a:7411", "--peer", "host-a:7412",
			"--allow-join", "--secret-file", o.path("orders.secret"))
	}},
	"security/users.md": {
		setup: (*operator).startWithUsers,
		before: preparations{
			"(umask 077; ledgerkv user recover": func(o *operator) { o.env = nil },
		},
	},
	"troubleshooting.md": {setup: func(o *operator) {
		o.startWithAKey()
		o.values["NODE"] = "n1"
		o.values["DIR"] = o.nodeDir(1)
		succeed(o.t, "backup", "create", o.path("archive"), "--endpoints", o.endpoints)
		o.createDeadLetter()
		o.good("stream", "pause", "jobs", "mailer")
	}},
	"upgrading.md": {slow: true},
}

func (o *operator) startWithAKey() {
	o.startCluster(1)
	o.good("put", "topics/orders", "v")
}

// startArchiving starts a node with a continuous archive, which has some stores with a key.
func (o *operator) startArchiving(archive string, stores ...string) {
	o.startCluster(1, "--archive", o.path(archive))
	for _, name := range stores {
		o.good("group", "create", name, "--replicas", "1")
		o.good("put", "--group", name, "k", "v")
	}
	o.backUp(archive)
}

// restoreOnlyDeclaredGroups replaces a cluster by one that has its archive, and lacks its placed stores.
func (o *operator) restoreOnlyDeclaredGroups() {
	o.startArchiving("large", "tenant-a", "tenant-b")
	o.stopCluster()
	require.NoError(o.t, os.RemoveAll(o.nodeDir(1)))
	o.configure(1, "--archive", o.path("large"))
	succeed(o.t, "backup", "restore", o.path("large"), "--dir", o.nodeDir(1), "--only", "kv,log")
	o.startNode(1)
	takeOver := o.createBackup("--take-over", o.path("large"))
	require.Zero(o.t, takeOver.status, takeOver.err)
}

// backUp returns once the cluster's archive, which has this name, has all writes so far.
func (o *operator) backUp(name string) {
	succeed(o.t, "backup", "create", o.path(name), "--endpoints", o.endpoints)
}

func (o *operator) createSecret() { writeSecret(o.t, o.path("orders.secret"), succeed(o.t, "secret")) }

// createAgeKey writes key.txt, and returns its public key.
func (o *operator) createAgeKey() string {
	recipient, file := newKey(o.t)
	require.NoError(o.t, os.Symlink(file, o.path("key.txt")))
	o.env = append(o.env, "RECIPIENT="+recipient)
	return recipient
}

// startWithUsers starts a node with the user billing, and makes the shell that of root.
func (o *operator) startWithUsers() {
	o.startCluster(1)
	o.values["data/n1"] = o.nodeDir(1)
	o.good("put", "invoices/1", "paid")
	o.good("role", "set", "invoices", "read kv:invoices/*")
	token := strings.TrimSpace(o.good("user", "add", "root=admin"))
	o.good("user", "add", "billing=invoices", "--token", token)
	o.env = append(o.env, "LEDGERKV_TOKEN="+token)
}

// startShop starts a node with tables, a second store, a lease and over 1,500 revisions.
func (o *operator) startShop() {
	t, ctx := o.t, o.t.Context()
	o.startCluster(1, "--groups", "1:kv:kv,2:orders:kv")
	o.good("put", "topics/orders", "v")
	o.good("put", "topics/orders", "v", "--group", "orders")
	o.values["LEASE"] = strings.TrimSpace(o.good("lease", "grant", "1h"))
	o.values["10s"] = "100ms"

	c := clientOfTables(t, o.endpoints)
	writeShop(t, c)
	users := table.New[int, string]("users")
	table.UniqueIndex(users, "email", func(email string) string { return email })
	orders := table.New[orderKey, int]("orders")
	require.NoError(t, table.Prepare(ctx, c, users, orders))
	require.NoError(t, users.On(c).Put(ctx, 7, "ann@example.com"))
	require.NoError(t, orders.On(c).Put(ctx, orderKey{"acme", 12}, 1))

	var writers sync.WaitGroup
	for range 100 {
		writers.Go(func() {
			for range 15 {
				_, err := c.Put(ctx, []byte("k"), nil)
				assert.NoError(t, err)
			}
		})
	}
	writers.Wait()
}

// markStoppedByATrial changes the stopped node in DIR as if it had met a cluster that was recovered from its own.
func (o *operator) markStoppedByATrial() {
	f := backup.ClusterFileIn(o.values["DIR"])
	f.Stopped = "a trial"
	require.NoError(o.t, f.Save(fs.OS, o.values["DIR"]))
}

// loseAPlacedGroup leaves the group orders with one of its two replicas.
func (o *operator) loseAPlacedGroup() {
	o.good("group", "create", "orders", "--nodes", "n2,n3")
	o.good("put", "--group", "orders", "k", "v")
	o.stopNode(3)
	o.endpoints = o.port(1, 1) + "," + o.port(2, 1)
	eventually(o.t, "the group is lost", func() bool {
		return strings.Contains(o.run("group", "recover", "orders").err, refusals["ledgerkv group recover orders"])
	})
}

// createDeadLetter lets the workers "mailer" fail on a message of the stream "jobs".
func (o *operator) createDeadLetter() {
	o.good("stream", "append", "jobs", "a")
	c := clientOfTables(o.t, o.endpoints)
	ctx, stop := context.WithCancel(o.t.Context())
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop()
	worker.Go(func() {
		_ = stream.New[[]byte]("jobs").Work(ctx, c, "mailer", stream.WorkOptions{MaxAttempts: 1},
			func(context.Context, stream.Job[[]byte]) error { return errors.New("bad") })
	})
	eventually(o.t, "a dead letter", func() bool {
		return strings.Contains(o.good("stream", "consumers", "jobs", "-o", "json"), `"dead": 1`)
	})
}
