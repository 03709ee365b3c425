package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// memory is a Storage whose changes and listings a test can intercept.
type memory struct {
	mu    sync.Mutex
	files map[string][]byte
	// before runs before each Put, Delete and List. An error fails the call.
	before func(name string) error
}

func (m *memory) intercept(name string) error {
	if m.before != nil {
		return m.before(name)
	}
	return nil
}

func (m *memory) Put(_ context.Context, name string, data []byte) error {
	if err := m.intercept(name); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[name] = bytes.Clone(data)
	return nil
}

func (m *memory) Get(_ context.Context, name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if data, ok := m.files[name]; ok {
		return bytes.Clone(data), nil
	}
	return nil, fs.ErrNotExist
}

func (m *memory) List(_ context.Context, dir string) ([]string, error) {
	if err := m.intercept(dir); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Keys(m.files)), func(name string) bool {
		return !strings.HasPrefix(name, dir+"/")
	}), nil
}

func (m *memory) Delete(_ context.Context, name string) error {
	if err := m.intercept(name); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, name)
	return nil
}

// at makes the nth intercepted call run f. It reports afterwards whether there was such a call.
func (m *memory) at(n int, f func() error) (reached func() bool) {
	m.before = func(string) error {
		if n--; n != 0 {
			return nil
		}
		m.before = nil
		return f()
	}
	return func() bool { m.before = nil; return n <= 0 }
}

// fakeGroup is a group whose revision is its index, and whose state is the text of that index.
type fakeGroup struct {
	Group
	records []ledger.Record
	// base is the last entry that was trimmed. A snapshot needs its last retained entries.
	base, retained int
	err            error
	placement      *Placement
}

// add appends entries, one a second.
func (g *fakeGroup) add(entries int, text string) {
	for range entries {
		time.Sleep(time.Second)
		before := g.baseAt(len(g.records))
		r := ledger.Record{
			ID: raft.EntryID{Index: before.ID.Index + 1, Term: 1}, Kind: raft.KindData, Position: before.Position,
			Time: time.Now().UnixNano(), Body: fmt.Appendf(nil, "%s %d", text, before.ID.Index+1), PrevChecksum: before.Checksum,
		}
		r.BodyCRC = ledger.BodyChecksum(r.Body)
		r, _, err := ledger.DecodeRecord(ledger.AppendRecord(nil, &r))
		if err != nil {
			panic(err)
		}
		g.records = append(g.records, r)
	}
}

func (g *fakeGroup) baseAt(index int) raft.Base {
	b := raft.Base{Format: 1, Configuration: raft.Configuration{Members: []raft.Member{{ID: "n1", Voter: true}}}}
	if index > 0 {
		r := &g.records[index-1]
		b.ID, b.Position, b.Checksum, b.LogTime = r.ID, r.End(), r.Checksum, r.Time
	}
	return b
}

func stateAt(index raft.Index) []string {
	return []string{strings.Repeat("secret", 60), "", "state ", fmt.Sprint(index)}
}

type chunkList []string

func (c *chunkList) Next() ([]byte, error) {
	if len(*c) == 0 {
		return nil, io.EOF
	}
	chunk := (*c)[0]
	*c = (*c)[1:]
	return []byte(chunk), nil
}

// fixture is an archive with small files, and the Source of a store and a log.
type fixture struct {
	*Archive
	t          *testing.T
	disk       *memory
	cluster    Cluster
	groups     []*fakeGroup
	store, log *fakeGroup
	// open counts the snapshots that were not closed.
	open int
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, disk: &memory{files: map[string][]byte{}}, cluster: Cluster{Name: "orders"}}
	f.cluster.Lineage = []string{"a"}
	f.Archive = &Archive{storage: f.disk, partBytes: 300, pageParts: 3}
	f.store, f.log = f.addGroup("kv", Store), f.addGroup("log", Log)
	f.write(5)
	return f
}

func (f *fixture) addGroup(name string, kind GroupKind) *fakeGroup {
	f.groups = append(f.groups, &fakeGroup{Group: Group{raft.GroupID(len(f.groups) + 1), name, kind, 1 << 40}})
	return last(f.groups)
}

func (f *fixture) write(entries int) {
	for range entries {
		for _, g := range f.groups {
			g.add(1, "secret")
		}
	}
}

func (f *fixture) group(name string) *fakeGroup {
	return f.groups[slices.IndexFunc(f.groups, func(g *fakeGroup) bool { return g.Name == name })]
}

func (f *fixture) Describe(context.Context) (Cluster, error) {
	c := f.cluster
	for _, g := range f.groups {
		end := len(g.records)
		c.Groups = append(c.Groups, GroupState{g.Group, raft.Index(end), int64(end), g.err, g.placement, ""})
	}
	return c, nil
}

func (f *fixture) Snapshot(_ context.Context, name string) (*Snapshot, error) {
	g := f.group(name)
	f.open++
	s := &Snapshot{Base: g.baseAt(g.base), LogBase: g.baseAt(g.base), Close: func() { f.open-- }}
	if g.Kind != Log {
		chunks := chunkList(stateAt(raft.Index(len(g.records))))
		s.Base, s.LogBase = g.baseAt(len(g.records)), g.baseAt(len(g.records)-g.retained)
		s.Revision, s.Chunks = int64(len(g.records)), &chunks
	}
	return s, nil
}

func (f *fixture) Records(_ context.Context, name string, after raft.EntryID, maxBytes int) (raw []byte, err error) {
	g := f.group(name)
	if int(after.Index) < g.base {
		return nil, &ledger.CompactedError{FirstIndex: raft.Index(g.base + 1)}
	}
	for i := int(after.Index); i < len(g.records) && len(raw) < maxBytes; i++ {
		raw = append(raw, g.records[i].Raw...)
	}
	return raw, nil
}

func (f *fixture) backup(opts BackupOptions) Result {
	f.t.Helper()
	result, err := f.Backup(f.t.Context(), f, opts)
	require.NoError(f.t, err)
	require.Zero(f.t, f.open)
	return result
}

// history makes several runs, each with a new snapshot.
func (f *fixture) history(runs int) {
	for range runs {
		f.write(7)
		f.backup(BackupOptions{SnapshotEvery: time.Second, AllowUnconfirmed: true})
	}
}

func (f *fixture) verify() {
	f.t.Helper()
	_, err := f.Verify(f.t.Context())
	require.NoError(f.t, err)
}

func (f *fixture) readers(target Target) ([]*Reader, error) {
	catalog, err := f.Open(f.t.Context())
	if err != nil {
		return nil, err
	}
	s, err := catalog.Find(target)
	if err != nil {
		return nil, err
	}
	return s.Read(f.t.Context(), target)
}

// span is what a restore of a group would hold: the entries after from and up to to, and a snapshot.
type span struct{ from, snapshot, to int }

// restore reads a target, and compares everything with the source.
func (f *fixture) restore(target Target) map[string]span {
	f.t.Helper()
	readers, err := f.readers(target)
	require.NoError(f.t, err)
	spans := map[string]span{}
	for _, r := range readers {
		g, from := f.group(r.Name), int(r.LogBase.ID.Index)
		require.Equal(f.t, g.baseAt(from), r.LogBase)
		require.Equal(f.t, g.baseAt(int(r.Base.ID.Index)), r.Base)
		if require.Equal(f.t, g.Kind != Log, r.HasSnapshot); r.HasSnapshot {
			var state []string
			chunks := r.Chunks(f.t.Context())
			for chunk, err := chunks.Next(); err != io.EOF; chunk, err = chunks.Next() {
				require.NoError(f.t, err)
				state = append(state, string(chunk))
			}
			chunks.Close()
			require.Equal(f.t, stateAt(r.Base.ID.Index), state)
		}
		to := from
		for record, err := range r.Records(f.t.Context()) {
			require.NoError(f.t, err)
			require.Equal(f.t, g.records[to], record)
			to++
		}
		require.GreaterOrEqual(f.t, to, int(r.Base.ID.Index))
		spans[r.Name] = span{from, int(r.Base.ID.Index), to}
	}
	return spans
}

// requireLatest checks that the archive is intact, and ends at an entry in both groups.
func (f *fixture) requireLatest(index int) {
	f.t.Helper()
	f.verify()
	spans := f.restore(Target{})
	require.Equal(f.t, []int{index, index}, []int{spans["kv"].to, spans["log"].to})
}

// readAll reads all that Chunks and Records would return.
func (r *Reader) readAll(ctx context.Context) (err error) {
	chunks := r.Chunks(ctx)
	defer chunks.Close()
	for err == nil {
		_, err = chunks.Next()
	}
	if err != io.EOF {
		return err
	}
	for _, err := range r.Records(ctx) {
		if err != nil {
			return err
		}
	}
	return nil
}
