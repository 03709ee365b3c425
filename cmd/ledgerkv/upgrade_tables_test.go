//go:build upgrade

package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
)

// TestProgramsShareATable runs two versions of testdata/orders/customers.go side by side, of which one is built
// with the last release and one with this library. A row prints as {Email City Orders}, and in version 2 with its
// Credit, to which a migration adds 100. Version 3 instead has Points, to which a migration adds 10 for each order.
func TestProgramsShareATable(t *testing.T) {
	t.Parallel()
	require.NotContains(t, []string{*releasedOrders, *currentOrders}, "", "run this test with .ci/check upgrade")
	for name, scenario := range map[string]func(*sharedTable){
		"the new schema has this library": func(s *sharedTable) { s.rollOutAndBack(*releasedOrders, *currentOrders) },
		"the new schema has the release":  func(s *sharedTable) { s.rollOutAndBack(*currentOrders, *releasedOrders) },
		"only the library changes":        (*sharedTable).changeOnlyTheLibrary,
		"rows await their migration":      (*sharedTable).changeRowsThatAwaitMigration,
		"this library finishes a pass":    func(s *sharedTable) { s.finishPass(*releasedOrders, *currentOrders) },
		"the release finishes a pass":     func(s *sharedTable) { s.finishPass(*currentOrders, *releasedOrders) },
		"the release derives a field":     func(s *sharedTable) { s.updateInOldPrograms(*releasedOrders) },
		"this library derives a field":    func(s *sharedTable) { s.updateInOldPrograms(*currentOrders) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario(newSharedTable(t))
		})
	}
}

func (s *sharedTable) rollOutAndBack(oldProgram, newProgram string) {
	old := s.start(oldProgram, 1)
	old.do(`create ann {"Email": "ann@x", "City": "Oslo"}`, `create bob {"Email": "bob@x", "City": "Rome"}`)
	old.do("expire bob 1h")
	lease := s.leaseOf("bob")

	next := s.start(newProgram, 2)
	next.expect("get ann", "{ann@x Oslo 0 100}")
	next.expect("where credit 100", "[ann bob]")
	next.do(`update ann {"Credit": 7}`, `create cy {"Email": "cy@x", "City": "OSLO", "Credit": 8}`)
	old.do(`update bob {"City": "Oslo"}`)
	old.expect("where city Oslo", "[ann bob]")
	old.expect("where city OSLO", "[cy]")
	next.expect("where city oslo", "[ann bob cy]")
	s.checkUniqueness(old, next)
	s.checkExpiry(old, next)
	s.orderAtOnce("ann", old, next)
	next.expect("get ann", "{ann@x Oslo 20 7}")
	old.do(`put cy {"Email": "cy@x", "City": "OSLO"}`)
	next.expect("get cy", "{cy@x OSLO 0 8}")

	rolledBack := s.start(oldProgram, 1)
	rolledBack.do("verify", "order bob", `update cy {"City": "Rome"}`, `create di {"Email": "di@x", "City": "Rome"}`)
	rolledBack.expect("where city Rome", "[cy di]")

	again := s.start(newProgram, 2)
	again.expect("get bob", "{bob@x Oslo 1 100}")
	again.expect("get di", "{di@x Rome 0 100}")
	again.expect("where city rome", "[cy di]")
	again.expect("where credit 8", "[cy]")
	for _, p := range []*customerService{old, next, rolledBack, again} {
		p.do("verify")
	}
	require.Equal(s.t, lease, s.leaseOf("bob"), "the migration and the updates keep the TTL")
}

func (s *sharedTable) changeOnlyTheLibrary() {
	old := s.start(*releasedOrders, 2)
	old.do(`create ann {"Email": "ann@x", "City": "Oslo", "Credit": 1}`)
	next := s.start(*currentOrders, 2)
	next.do(`create bob {"Email": "bob@x", "City": "Oslo", "Credit": 2}`)
	old.do(`create cy {"Email": "cy@x", "City": "Oslo", "Credit": 3}`)
	s.checkUniqueness(old, next)
	s.checkExpiry(old, next)
	s.orderAtOnce("ann", old, next)
	for _, p := range []*customerService{old, next, s.start(*releasedOrders, 2), s.start(*currentOrders, 2)} {
		p.expect("get ann", "{ann@x Oslo 20 1}")
		p.expect("where city oslo", "[ann bob cy]")
		p.expect("where credit 100", "[]")
		p.do("verify")
	}
}

// changeRowsThatAwaitMigration has the release change rows that an old schema with this library has created late. The
// migration that they await must not run on what the release writes in the new form.
func (s *sharedTable) changeRowsThatAwaitMigration() {
	old := s.start(*currentOrders, 1)
	old.do(`create ann {"Email": "ann@x"}`)
	s.start(*currentOrders, 2).expect("get ann", "{ann@x  0 100}")
	releasedV1 := s.start(*releasedOrders, 1)
	releasedV2 := s.start(*releasedOrders, 2)
	for _, key := range []string{"untouched", "deleted", "recreated", "replaced"} {
		old.do(fmt.Sprintf(`create %s {"Email": %[1]q, "City": "Oslo"}`, key))
	}
	releasedV1.expect("where city Oslo", "[deleted recreated replaced untouched]")
	releasedV1.do("delete deleted", "delete recreated")
	releasedV2.do(`create recreated {"Email": "r@x", "Credit": 1}`, `put replaced {"Email": "p@x", "Credit": 2}`)

	next := s.start(*currentOrders, 2)
	next.expect("where credit 100", "[ann untouched]")
	next.expect("where credit 1", "[recreated]")
	next.expect("where credit 2", "[replaced]")
	next.expect("where city oslo", "[untouched]")
	for _, p := range []*customerService{old, releasedV1, releasedV2, next} {
		p.do("prepare", "verify")
	}
}

// finishPass kills one program in the middle of its migration's pass, and has the other finish that. In between, the
// old schema writes on both sides of the pass with both libraries.
func (s *sharedTable) finishPass(first, second string) {
	oldPrograms := []*customerService{s.start(*releasedOrders, 1), s.start(*currentOrders, 1)}
	oldPrograms[0].do("load 600")
	killed := s.launch(first, "-customers", "3", "-stall", "k400")
	killed.expect("prepare", "stalled")
	eventually(s.t, "the pass begins", func() bool { return strings.Contains(string(s.row("k000").Value), "Points") })
	killed.kill()
	require.NotContains(s.t, string(s.row("k400").Value), "Points", "the pass has not ended")

	for i, old := range oldPrograms {
		old.do(fmt.Sprintf(`create a%d {"Email": "a%[1]d", "Orders": 3}`, i))
		old.do(fmt.Sprintf(`create z%d {"Email": "z%[1]d", "Orders": 3}`, i))
		old.do(fmt.Sprintf(`update k00%d {"City": "Oslo"}`, i), fmt.Sprintf("order k50%d", i))
	}
	for _, program := range []string{second, first} {
		next := s.start(program, 3)
		next.expect("where points 30", "[a0 a1 z0 z1]")
		next.expect("where points 20", "[k500 k501]")
		next.expect("where city Oslo", "[k000 k001]")
		next.expect("count points 10", "598")
		next.do("verify")
	}
}

// updateInOldPrograms has the old schema update rows that a program has migrated. Points follow only the updates that
// are made with this library, because the release doesn't store the earlier row.
func (s *sharedTable) updateInOldPrograms(migrating string) {
	released, current := s.start(*releasedOrders, 1), s.start(*currentOrders, 1)
	released.do("load 4")
	first := s.start(migrating, 3)
	first.do("prepare", `update k002 {"Points": 7}`, `update k003 {"Points": 7}`)
	first.kill()
	released.do("order k000", "order k002")
	current.do("order k001", "order k001", "order k003")

	for _, program := range []string{*currentOrders, *releasedOrders} {
		next := s.start(program, 3)
		next.expect("get k000", "{0@x  2 10}")
		next.expect("get k001", "{1@x  3 30}")
		next.expect("where points 30", "[k001]")
		next.expect("where points 7", "[k002 k003]")
		next.do("verify")
		next.kill() // The release must be the first to see the next update.
	}

	// The release doesn't derive Points again, but it must not take the updated row for one without the migration.
	current.do("order k001")
	releasedNext := s.start(*releasedOrders, 3)
	releasedNext.expect("get k001", "{1@x  4 30}")
	releasedNext.do(`update k001 {"Points": 5}`)
	s.start(*currentOrders, 3).expect("get k001", "{1@x  4 5}")
}

// checkUniqueness has each program refuse an email that the other has written.
func (s *sharedTable) checkUniqueness(a, b *customerService) {
	for _, pair := range [][2]*customerService{{a, b}, {b, a}} {
		pair[0].do(`create first {"Email": "same@x"}`)
		require.Contains(s.t, pair[1].ask(`create second {"Email": "same@x"}`), "duplicate value in a unique index")
		pair[1].do("delete first")
	}
}

// checkExpiry has each program keep a TTL that the other has set, and then see the row and its index entries expire.
func (s *sharedTable) checkExpiry(a, b *customerService) {
	for key, pair := range map[string][2]*customerService{"guest-a": {a, b}, "guest-b": {b, a}} {
		pair[0].do(fmt.Sprintf(`create %s {"Email": %[1]q}`, key), "expire "+key+" 1h")
		lease := s.leaseOf(key)
		pair[1].do("update " + key + ` {"City": "bern"}`)
		require.Equal(s.t, lease, s.leaseOf(key))
		pair[0].do("expire " + key + " 1s")
	}
	for _, p := range []*customerService{a, b} {
		eventually(s.t, "the guests expire", func() bool { return p.ask("where city bern") == "[]" })
		require.Contains(s.t, p.ask("get guest-a"), kv.ErrNotFound.Error())
		require.Contains(s.t, p.ask("get guest-b"), kv.ErrNotFound.Error())
	}
	a.do(`create heir {"Email": "guest-b"}`, "delete heir")
	b.do(`create heir {"Email": "guest-a"}`, "delete heir")
}

// orderAtOnce has both programs add ten orders to a row, concurrently.
func (s *sharedTable) orderAtOnce(key string, a, b *customerService) {
	for range 10 {
		a.send("order " + key)
		b.send("order " + key)
		require.Equal(s.t, "ok", a.receive())
		require.Equal(s.t, "ok", b.receive())
	}
}

// sharedTable is a node that has the table.
type sharedTable struct {
	t        *testing.T
	endpoint string
	db       *client.Client
}

func newSharedTable(t *testing.T) *sharedTable {
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}
	m.server(1, "n1")
	endpoint := m.port(1, 1)
	session{t: t, endpoints: endpoint}.good("put", "ready", "yes")
	db, err := client.Open(client.Options{Endpoints: []string{endpoint}})
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return &sharedTable{t: t, endpoint: endpoint, db: db}
}

// row returns a row as it is stored.
func (s *sharedTable) row(key string) kv.Item {
	item, err := s.db.Get(patient(s.t), []byte("customers/row/"+key))
	require.NoError(s.t, err)
	return item
}

// leaseOf returns the lease of a row that has a TTL.
func (s *sharedTable) leaseOf(key string) kv.LeaseID {
	item := s.row(key)
	require.NotZero(s.t, item.Lease, "%s has lost its TTL", key)
	return item.Lease
}

// customerService is a running program with one version of the table.
type customerService struct {
	t        *testing.T
	name     string
	process  *os.Process
	requests io.Writer
	output   *os.File
	answers  *bufio.Reader
}

// start starts a program. Only the release has to call Prepare.
func (s *sharedTable) start(program string, version int) *customerService {
	p := s.launch(program, "-customers", fmt.Sprint(version))
	if program == *releasedOrders {
		p.do("prepare")
	}
	return p
}

// launch starts a program, and makes no request.
func (s *sharedTable) launch(program string, flags ...string) *customerService {
	cmd := exec.Command(program, append([]string{"-endpoints", s.endpoint}, flags...)...)
	requests, err := cmd.StdinPipe()
	require.NoError(s.t, err)
	output, stdout, err := os.Pipe()
	require.NoError(s.t, err)
	defer stdout.Close()
	s.t.Cleanup(func() { output.Close() })
	cmd.Stdout = stdout
	startCommand(s.t, cmd)
	p := &customerService{t: s.t, name: cmd.String(), process: cmd.Process, requests: requests, output: output}
	p.answers = bufio.NewReader(output)
	return p
}

func (p *customerService) kill() {
	require.NoError(p.t, p.process.Kill(), p.name)
}

func (p *customerService) send(request string) {
	_, err := fmt.Fprintln(p.requests, request)
	require.NoError(p.t, err, p.name)
}

func (p *customerService) receive() string {
	require.NoError(p.t, p.output.SetReadDeadline(time.Now().Add(patience)))
	answer, err := p.answers.ReadString('\n')
	require.NoError(p.t, err, p.name)
	return strings.TrimSuffix(answer, "\n")
}

func (p *customerService) ask(request string) string {
	p.send(request)
	return p.receive()
}

func (p *customerService) expect(request, answer string) {
	p.t.Helper()
	require.Equal(p.t, answer, p.ask(request), "%s: %s", p.name, request)
}

// do makes requests that must succeed.
func (p *customerService) do(requests ...string) {
	p.t.Helper()
	for _, request := range requests {
		p.expect(request, "ok")
	}
}
