package programs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// ctl runs etcdctl on a cluster. Command lines are split at spaces, and what is expected of them is
// a regular expression.
type ctl struct {
	*cluster
	endpoints string
	ran       map[string]bool // command lines
}

func newCtl(t *testing.T, size int) ctl {
	c := startCluster(t, size)
	return ctl{cluster: c, endpoints: c.urls(), ran: map[string]bool{}}
}

func (c ctl) on(n *node) ctl {
	c.endpoints = n.etcd
	return c
}

func (c ctl) args(line string) []string {
	c.ran[line] = true
	flags := []string{"--endpoints=" + c.endpoints, "--dial-timeout=1m", "--command-timeout=1m"}
	return append(flags, strings.Fields(line)...)
}

// ok runs a command whose output must match want, and returns the last submatch.
func (c ctl) ok(line, want string) string {
	c.t.Helper()
	return c.withInput("", line, want)
}

func (c ctl) withInput(input, line, want string) string {
	c.t.Helper()
	out, err := try(input, etcdctl, c.args(line)...)
	require.NoError(c.t, err, "%s\n%s", line, out)
	require.Regexp(c.t, want, out, line)
	groups := regexp.MustCompile(want).FindStringSubmatch(out)
	return groups[len(groups)-1]
}

func (c ctl) refused(line, want string) {
	c.t.Helper()
	out, err := try("", etcdctl, c.args(line)...)
	require.Error(c.t, err, "%s\n%s", line, out)
	require.Regexp(c.t, want, out, line)
}

func (c ctl) eventually(line, want string) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		out, err := try("", etcdctl, c.args(line)...)
		return err == nil && regexp.MustCompile(want).MatchString(out)
	}, waitLimit, poll, line)
}

func (c ctl) background(line string) *process { return start(c.t, etcdctl, c.args(line)...) }

// TestEtcdctl runs every command in etcdctl's help but that of TestCheckPerf.
func TestEtcdctl(t *testing.T) {
	c := newCtl(t, 3)
	t.Log(c.ok("version", "etcdctl version: .*"))
	c.ok("completion bash", "etcdctl")
	c.ok("options", "--endpoints")
	c.keys()
	c.leases()
	c.locks()
	c.maintenance()
	c.copies()
	c.members()
	c.users()

	commands := c.commands("")
	require.Contains(t, commands, "user add ")
	for _, command := range commands {
		ran := command == "check perf "
		for line := range c.ran {
			ran = ran || strings.HasPrefix(line+" ", command)
		}
		require.True(t, ran, "not tested: %s", command)
	}
	t.Log(len(commands), "commands")
}

// commands returns the commands that the help lists at or below command, each word followed by a space.
func (c ctl) commands(command string) (all []string) {
	help := c.ok("help "+command, "(?s).*")
	if !strings.Contains(help, "\n  etcdctl "+command+"[command]\n") {
		return []string{command}
	}
	for _, sub := range regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) `).FindAllStringSubmatch(help, -1) {
		if sub[1] != "etcdctl" {
			all = append(all, c.commands(command+sub[1]+" ")...)
		}
	}
	return all
}

// TestCheckPerf takes more than a minute.
func TestCheckPerf(t *testing.T) {
	c := newCtl(t, 3)
	out, _ := try("", etcdctl, c.args("check perf")...) // its verdict on speed is about the machine
	verdicts := regexp.MustCompile(`(PASS|FAIL|Slowest|Stddev).*`).FindAllString(out, -1)
	t.Log(strings.Join(verdicts, "\n"))
	require.Contains(t, out, "writes/s")
	require.NotContains(t, out, "too many errors")
}

func (c ctl) keys() {
	watch := c.background("watch --prefix k/ --rev 1 --prev-kv")
	c.ok("put k/b 1", "^OK$")
	c.ok("put k/a 2", "^OK$")
	c.ok("put k/a 3 --prev-kv", "^OK\nk/a\n2$")
	c.ok("get k/a --rev 3", "^k/a\n2$")
	c.ok("get --prefix k/ --sort-by CREATE --print-value-only", "^1\n3$")
	c.ok("get --prefix k/ --limit 1 -w json", `"more":true,"count":2`)
	c.withInput("value(\"k/a\") = \"3\"\n\nget k/b\n\nput k/c 4\n\n", "txn", "^SUCCESS\n\nk/b\n1$")
	c.ok("del k/b --prev-kv", "^1\nk/b\n1$")
	watch.await("^PUT\nk/b\n1\nPUT\nk/a\n2\nPUT\nk/a\n2\nk/a\n3\nDELETE\nk/b\n1\nk/b\n\n$")
	watch.stop(os.Interrupt)
	one := c.on(c.nodes[0])
	one.ok("compaction 4 --physical", "compacted revision 4")
	one.refused("watch k/a --rev 3", "required revision has been compacted")
	c.refused("get k/a --rev 3", "required revision has been compacted")
	c.refused("get k/a --rev 100", "required revision is a future revision")
	require.Equal(c.t, "3", run(c.t, ledgerkv, "get", "k/a", "--endpoints", c.clients()))
}

func (c ctl) leases() {
	id := c.ok("lease grant 600", `lease (\w+) granted with TTL\(600s\)`)
	c.ok("put leased v --lease "+id, "OK")
	c.ok("lease list", "found 1 leases\n"+id)
	c.ok("lease keep-alive --once "+id, `keepalived with TTL\(600\)`)
	c.ok("lease timetolive --keys "+id, `attached keys\(\[leased\]\)`)
	c.ok("lease revoke "+id, "revoked")
	c.ok("lease timetolive "+id, "already expired")
	c.ok("get leased", "^$")
}

func (c ctl) locks() {
	holder := c.background("lock --ttl 600 mutex")
	holder.await("mutex/")
	waiter := c.background("lock --ttl 600 mutex echo mine")
	c.eventually("get --prefix mutex/ -w json", `"count":2`)
	require.NotContains(c.t, waiter.Output(), "mine")
	require.NoError(c.t, holder.stop(os.Interrupt))
	waiter.await("mine")
	c.eventually("get --prefix mutex/", "^$")

	observer, first := c.background("elect --listen office"), c.background("elect office first")
	first.await("first")
	observer.await("first")
	second := c.background("elect office second")
	require.NoError(c.t, first.stop(os.Interrupt))
	second.await("second")
	observer.await("second")
	require.NoError(c.t, second.stop(os.Interrupt))
	observer.stop(os.Interrupt)
}

func (c ctl) maintenance() {
	c.ok("endpoint health", "(?s)(is healthy.*){3}")
	c.on(c.nodes[0]).eventually("endpoint status --cluster", `(?s)(http://127.0.0.1:\d+, \w+, 3\..*){3}`)
	hashes := regexp.MustCompile(`"hash":\d+`).FindAllString(c.ok("endpoint hashkv --rev 5 -w json", ".*"), -1)
	require.Len(c.t, hashes, 3)
	require.Len(c.t, slices.Compact(hashes), 1)
	c.ok("check datascale", "PASS") // it reads /metrics
	c.ok("alarm list", "^$")
	c.ok("alarm disarm", "^$")
	c.ok("defrag", "(?s)(Finished defragmenting.*){3}")
	for _, command := range []string{"validate 3.6", "enable 3.6", "cancel"} {
		c.refused("downgrade "+command, "Unimplemented")
	}
	id := fmt.Sprintf("%x", c.follower().status().Header.Member)
	c.eventually("move-leader "+id, `Leadership transferred from \w+ to `+id)
}

func (c ctl) copies() {
	other, file := newCtl(c.t, 1), filepath.Join(c.t.TempDir(), "snapshot")
	c.on(c.follower()).ok("snapshot save "+file, "Snapshot saved")
	run(c.t, ledgerkv, "restore", file, "--endpoints", other.clients())
	other.ok("get k/a", "^k/a\n3$")

	mirror := c.background("make-mirror --prefix k/ --dest-prefix mirror/ " + other.endpoints)
	other.eventually("get mirror/a", "\n3$")
	c.ok("put k/a 4", "OK")
	other.eventually("get mirror/a", "\n4$")
	mirror.stop(os.Interrupt)
}

func (c ctl) members() {
	c.eventually("member list", `^(\w+, started, n\d, http://\S+, http://\S+, false\n?){3}$`)
	id := fmt.Sprintf("%x", c.follower().status().Header.Member)
	for _, command := range []string{
		"add n4 --peer-urls http://" + testproc.Address(c.t),
		"update " + id + " --peer-urls http://" + testproc.Address(c.t),
		"promote " + id,
		"remove " + id,
	} {
		c.refused("member "+command, "not capable|ledgerkv member")
	}
}

func (c ctl) users() {
	const root, alice = " --user root:secret", " --user alice:second"
	c.ok("auth status", "Status: false")
	c.ok("auth disable", "Disabled")
	c.ok("role add reader", "created")
	c.ok("role grant-permission reader read k/ --prefix", "updated")
	c.ok("role get reader", `\[k/, k0\) \(prefix k/\)`)
	c.ok("role list", "reader")
	c.ok("user add root:secret", "created")
	c.ok("user grant-role root root", "granted")
	c.ok("auth enable", "Enabled")
	c.refused("get k/a", "user name is empty")

	c.ok("user add alice:first"+root, "created")
	c.withInput("second\n", "user passwd alice --interactive=false"+root, "updated")
	c.ok("user grant-role alice reader"+root, "granted")
	c.ok("user get alice"+root, "Roles: reader")
	c.ok("get k/a"+alice, "^k/a\n")
	c.refused("put k/a 5"+alice, "permission denied")
	c.refused("get k/a --user alice:first", "authentication failed")
	c.ok("role revoke-permission reader k/ --prefix"+root, "revoked")
	c.refused("get k/a"+alice, "permission denied")
	c.ok("user revoke-role alice reader"+root, "revoked")
	c.ok("role delete reader"+root, "deleted")
	c.ok("user delete alice"+root, "deleted")
	c.ok("user list"+root, "^root$")
	c.refused("auth disable"+root, "while there are users")
}
