package main

import (
	"context"
	"errors"
	"flag"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var number = regexp.MustCompile(`\d+`)

// placedTour runs commands through n1, on the store "acme", which is on n2 and n3.
type placedTour struct {
	seeded
	// ran has the command lines so far.
	ran []string
}

func TestEveryCommandWorksOnAStoreThatItsEndpointLacks(t *testing.T) {
	t.Parallel()
	m := &members{session: session{t: t}, base: freeBase(t), dir: t.TempDir(), election: time.Second}
	m.endpoints = m.port(1, 1)
	p := &placedTour{seeded: seeded{m, map[int]*proc{}}}
	for node := 1; node <= 3; node++ {
		p.launch(node, "--admin-access", "data=open")
	}
	for node := 1; node <= 3; node++ {
		p.awaitProbe(node, http.StatusOK, "")
	}
	p.good("group", "create", "acme", "--nodes", "n2,n3")
	p.good("group", "create", "events", "--log", "--nodes", "n2")
	p.keys()
	p.streamsAndTables()
	p.inspection()
	p.backups()
	p.membership()
	p.users()
	p.files()

	for _, v := range program().Verbs {
		flags := flag.NewFlagSet(v.Name, flag.ContinueOnError)
		v.Define(flags)
		ran := slices.ContainsFunc(p.ran, func(line string) bool { return strings.HasPrefix(line+" ", v.Name+" ") })
		needsEtcd := v.Name == "import-etcd"
		assert.True(t, ran || needsEtcd || flags.Lookup("group") == nil, "add %q to this test", v.Name)
	}
}

// args completes a command line.
func (p *placedTour) args(line string) []string {
	p.ran = append(p.ran, line)
	args := strings.Fields(line)
	if !slices.Contains(args, "--group") {
		args = append(args, "--group", "acme")
	}
	if args[0] == "ledger" || slices.Contains(args, "--dir") {
		return args
	}
	return slices.Concat(args, []string{"--endpoints", p.endpoints, "--timeout", patience.String()}, p.flags)
}

// prints runs a command that must succeed with an output that matches a pattern.
func (p *placedTour) prints(line, pattern string) string {
	p.t.Helper()
	r := run(p.args(line)...)
	assert.Zero(p.t, r.status, "%s: %s", line, r.err)
	assert.Regexp(p.t, pattern, r.out, line)
	return strings.TrimSpace(r.out)
}

func (p *placedTour) keys() {
	p.prints("put k one", "")
	p.prints("cas c --mod-revision 0 two", "")
	p.prints("get k", "^one$")
	p.prints("get k --nearest", "^one$")
	p.prints("get k --at-least 1", "^one$")
	p.prints("range c", "two")
	assert.Contains(p.t, runIn("then get k\n", p.args("txn")...).out, "one")
	watcher := start(p.t, p.args("watch --from 1")...)
	watcher.line(p.t, "1\tput\tk")
	watcher.signal(p.t, os.Interrupt)
	assert.Zero(p.t, watcher.end(p.t))
	p.prints("del c", "")
	p.prints("compact 2", "2")
	lease := p.prints("lease grant 5s", `^\d+`)
	keeper := start(p.t, p.args("lease keepalive "+lease)...)
	p.prints("lease list", lease)
	p.prints("lease revoke "+lease, "")
	assert.Equal(p.t, cli.ExitNotFound, keeper.end(p.t))
	lease = p.prints("lease grant 1h", `^\d+`)
	p.prints("lease keepalive --once "+lease, "")
	p.prints("lease revoke "+lease, "")
	holder := start(p.t, p.args("lock door")...)
	holder.line(p.t, "")
	p.prints("locks", "door")
	holder.signal(p.t, os.Interrupt)
	holder.end(p.t)
	p.prints("quota set q/ --keys 7", "of 7")
	p.prints("quota list", "of 7")
	p.prints("quota remove q/", "PREFIX")
	index := p.prints("log append hello --group events", `\d`)
	p.prints("log get --group events "+number.FindString(index), "hello")
	p.prints("log tail --from 1 --follow=false --group events", "hello")
}

func (p *placedTour) streamsAndTables() {
	c, err := client.Open(client.Options{Endpoints: []string{p.endpoints}, Group: "acme"})
	require.NoError(p.t, err)
	defer c.Close()
	writeShop(p.t, c)
	p.prints("table list", "items")
	p.prints("table rows items", "pencil")
	p.prints("table get items 7", "pencil")

	p.prints("stream append q job", "0")
	ctx, stop := context.WithCancel(p.t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		opts := stream.WorkOptions{Backoff: func(int) time.Duration { return time.Hour }}
		fail := func(context.Context, stream.Job[[]byte]) error { return errors.New("failed") }
		ended <- stream.New[[]byte]("q").Work(ctx, c, "w", opts, fail)
	}()
	eventually(p.t, "the job has failed", func() bool {
		return strings.Contains(run(p.args("stream jobs q w")...).out, "retrying")
	})
	p.prints("stream pause q w -o json", `"paused": true`)
	p.prints("stream retry q w 0 -o json", `"retried": 1`)
	p.prints("stream cancel q w 0", "canceled 1")
	p.prints("stream resume q w", "resumed")
	stop()
	<-ended
	p.prints("stream dead q w", "^$")
	p.prints("stream resend q w --all -o json", `"resent": 0`)
	p.prints("stream discard q w --all", "0")
	p.prints("stream periodic", "STREAM")
	p.prints("stream list", "q")
	p.prints("stream info q", "q")
	p.prints("stream tail q --all --follow=false", "job")
	p.prints("stream retention q --keep-for 7d", "")
	p.prints("stream seek q reader 0 -o json", `"offset": 0`)
	p.prints("stream consumers q", "reader")
	p.prints("stream rekey q reader -o json", `"changed": false`)
	p.prints("stream forget q reader -o json", `"deleted": 1`)
	p.prints("stream trim q 1", "")
	p.prints("stream delete q -o json", `"deleted": 1`)
}

func (p *placedTour) inspection() {
	p.prints("status", `\nn2 .* acme .*\nn3 .* acme `)
	p.prints("compare", "no differences between 2 replicas")
	p.prints("format", "acme")
	p.prints("format raise", "acme")
	p.prints("prefixes", "items/")
	p.prints("top --for 50ms", "")
	bench := "bench --workloads put --workers 1 --runs 1 --window 200ms --warm-up 20ms --scale 0.01 --out "
	assert.Zero(p.t, start(p.t, p.args(bench+p.t.TempDir())...).end(p.t))
	for _, name := range []string{"keys", "changes", "tables", "streams", "leases", "locks", "log"} {
		status, text := page(p.t, p.port(1, 3), "/console/"+name+"?group=acme")
		assert.Equal(p.t, http.StatusMisdirectedRequest, status, name)
		assert.Contains(p.t, text, "is on n2, n3.", name)
	}
	status, _ := page(p.t, p.port(1, 3), "/console/keys?group=typo")
	assert.Equal(p.t, http.StatusNotFound, status)
}

// backups ends with a new store "acme" on n2 alone.
func (p *placedTour) backups() {
	file, archive := filepath.Join(p.dir, "acme.json"), filepath.Join(p.dir, "archive")
	p.prints("backup --local "+file+".local", "")
	p.prints("backup "+file, "")
	succeed(p.t, "backup", "create", archive, "--endpoints", p.endpoints)
	revision := number.FindString(p.prints("put last v", `\d`))
	then := time.Now().Format(time.RFC3339Nano)
	p.prints("del --prefix items/", "")
	p.prints("deletes --min-keys 3", "items/")
	p.prints("undo items/ --dry-run --time "+then, "from the log")
	succeed(p.t, "backup", "create", archive, "--endpoints", p.endpoints)
	p.prints("backup restore "+archive+" --revision "+revision+" --dir "+filepath.Join(p.dir, "restored"), "acme")

	p.good("group", "drop", "acme")
	p.good("group", "create", "acme", "--nodes", "n2")
	listed := strings.Fields(p.prints("deletes --min-keys 3 --archive "+archive+" --since "+then,
		`\n- .*Z +items/ \(\d+ rows\)\n$`))
	require.NotContains(p.t, p.prints("deletes -o json --min-keys 3 --archive "+archive+" --since "+then, "items/"),
		`"revision"`)
	require.NotEmpty(p.t, listed)
	undo := "undo --all --archive " + archive + " --time " + listed[len(listed)-4]
	p.prints(undo+" --former-store --revive-all", "from the archive")
	p.prints("table rows items --index name pencil", "0.5")
	p.prints("restore --overwrite "+file, "")
}

func (p *placedTour) membership() {
	n1, n3 := "n1="+p.port(1, 2), "n3="+p.port(3, 2)
	p.prints("member add --voter --force "+n1, "n1 is a voter")
	p.prints("member replace n1 "+n3, "n3 has replaced n1")
	p.prints("member demote n3", "n3 is a learner")
	p.prints("member promote n3", "n3 is a voter")
	p.prints("member add --voter --group events "+n3, "n3 is a voter")
	p.prints("member remove n3 --group events", "n3 is no member")
	p.prints("member address "+n3, "n3 is at")
	p.prints("transfer --to n3", "n3 leads acme")

	p.prints("priority n3=7", "n3=7")
	assert.Contains(p.t, p.good("priority", "n1=0", "n3=0"), "acme: the priorities are set: n3=0\n")
	assert.Equal(p.t, cli.ExitNotFound, p.run("priority", "typo=1", "n3=1").status)
	p.prints("member list", `n3 .* voter(, leads)? +0 `)
}

func (p *placedTour) users() {
	p.good("role", "set", "tenant", "read acme")
	p.prints("role list", "tenant")
	p.flags = []string{"--token", strings.TrimSpace(p.good("user", "add", "root=admin"))}
	p.prints("user list", "root")
	p.prints("token list", "root")
	p.prints("get k", "^one$")
	for _, line := range []string{
		"user add bob", "user remove root", "user grant root tenant", "user withdraw root admin", "auth enable",
		"role set other read", "role remove tenant", "token create root", "token revoke 3f9a01c4",
		"quota set --user root --leases 1", "quota remove --user root",
	} {
		assert.Contains(p.t, run(p.args(line)...).err, "expected kv, which has the users of all groups", line)
	}
}

// files reads the directories of the stopped nodes.
func (p *placedTour) files() {
	for _, node := range p.running {
		node.signal(p.t, os.Interrupt)
	}
	for _, node := range p.running {
		node.end(p.t)
	}
	require.NoError(p.t, os.RemoveAll(filepath.Join(p.dir, "restored")))
	n2 := filepath.Join(p.dir, "n2")
	p.prints("ledger verify "+p.dir, "acme")
	p.prints("ledger digest "+p.dir, "n2")
	p.prints("ledger dump "+n2, ".")
	p.prints("ledger backup "+n2+" "+filepath.Join(p.dir, "stopped.json"), "")
	p.prints("get k --dir "+n2, "^one$")
}
