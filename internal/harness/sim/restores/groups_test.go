package restores

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// group is what the checks know about a store or a log. Its items are keys, or the bodies of entries.
type group struct {
	name string
	log  bool
	// replicas is 0 for a group on all nodes.
	replicas int

	// The run's mutex guards the rest.
	knowledge
}

type knowledge struct {
	// id is 0 until it is known.
	id uint64
	// base has the items that the group begins with after a restore, acknowledged those that it has taken since,
	// and possible all that it may have. The sets are replaced, never changed.
	base, acknowledged, possible items
	// exists is set if no node may deny the group.
	exists bool
	// mayBeDropped and dropped say that a drop was attempted, and that it has succeeded.
	mayBeDropped, dropped bool
	// mayBeCreated is set if an empty group may have taken the name. seenEmpty says who has seen one since.
	mayBeCreated bool
	seenEmpty    string
	// creates counts the users' attempts to take the name that may yet succeed after a drop.
	creates int
	// watched makes the nodes' users read and write the group.
	watched bool
	// restored is set if the group has come from the archive.
	restored bool
}

type items map[string]bool

func (s items) with(more ...string) items {
	next := items{}
	maps.Copy(next, s)
	for _, item := range more {
		next[item] = true
	}
	return next
}

func (s items) sorted() []string { return slices.Sorted(maps.Keys(s)) }

// without returns the items that other lacks.
func (s items) without(other items) []string {
	return slices.DeleteFunc(s.sorted(), func(item string) bool { return other[item] })
}

func (r *run) know(g *group) knowledge {
	r.mu.Lock()
	defer r.mu.Unlock()
	return g.knowledge
}

func (r *run) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *run) allGroups() []*group {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.groups)
}

func (r *run) watchedGroups() []*group {
	return slices.DeleteFunc(r.allGroups(), func(g *group) bool { return !r.know(g).watched })
}

// forget ends the checks of a group.
func (r *run) forget(g *group) {
	r.update(func() {
		g.watched = false
		r.groups = slices.DeleteFunc(r.groups, func(other *group) bool { return other == g })
	})
}

// forgetUnarchived allows the loss of what has happened since the last restore began.
func (r *run) forgetUnarchived() {
	r.update(func() {
		r.losses++
		for _, g := range r.groups {
			g.acknowledged = nil
			g.dropped = false
		}
	})
}

// createTenants creates stores and a log on three nodes each, and sometimes a store on all nodes.
func (r *run) createTenants() {
	tenants := []kv.NewGroup{{Name: "acme", Replicas: 3}, {Name: "events", Replicas: 3, Log: true}}
	tenants = append(tenants, kv.NewGroup{Name: "bolt", Replicas: pick(r, 0, 3, 3)})
	for i, tenant := range tenants {
		if r.large && i == 0 {
			r.createTenant(tenant, 120, segmentSize/5)
		} else {
			r.createTenant(tenant, 2+r.random.IntN(8), segmentSize/16)
		}
	}
}

func (r *run) createTenant(tenant kv.NewGroup, count, size int) {
	g := &group{name: tenant.Name, log: tenant.Log, replicas: tenant.Replicas}
	info, err := r.anyHost().CreateGroup(r.ctx, tenant)
	if err != nil {
		r.fatalf(noService, "creating %s: %v", g.name, err)
	}
	g.id = info.ID
	g.exists = true
	r.update(func() { r.groups = append(r.groups, g) })
	r.fill(g, count, size)
}

// fill writes items to a group while there are no faults.
func (r *run) fill(g *group, count, size int) {
	for range count {
		r.await(noService, "writing to "+g.name, func(ctx context.Context) error {
			return r.write(ctx, open(r.hostOf(g), g), g, size)
		})
	}
}

// hostOf returns a node that can serve a group. Only its own nodes serve a log.
func (r *run) hostOf(g *group) *kv.Host {
	for _, i := range r.random.Perm(len(r.nodes)) {
		if h := r.nodes[i].host.Load(); h != nil && (!g.log || h.Group(g.name) != nil) {
			return h
		}
	}
	return r.anyHost()
}

// handle is a group as one node offers it. It stays with the group that it has first reached.
type handle struct {
	host *kv.Host
	db   kv.DB
	log  *kv.Log
}

func open(h *kv.Host, g *group) handle { return handle{h, h.DB(g.name), h.Log(g.name)} }

// write adds an item. Its value begins with its name, and ends with a part that does not compress.
func (r *run) write(ctx context.Context, to handle, g *group, size int) (err error) {
	var item string
	var losses int
	r.update(func() {
		item = fmt.Sprintf("%s/%d", g.name, len(g.possible))
		for g.possible[item] {
			item += "+"
		}
		g.possible = g.possible.with(item)
		losses = r.losses
	})
	if g.log {
		_, err = to.log.Append(ctx, valueOf(item, size))
	} else {
		_, err = to.db.Put(ctx, []byte(item), valueOf(item, size))
	}
	r.update(func() {
		if err == nil && losses == r.losses {
			g.acknowledged = g.acknowledged.with(item)
		}
	})
	return err
}

func valueOf(item string, size int) []byte {
	var seed [32]byte
	copy(seed[:], item)
	noise := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(noise) // It never fails.
	return append([]byte(item+"="), noise...)
}

// itemOf checks a value, and returns its item.
func (r *run) itemOf(value []byte) string {
	item, noise, _ := bytes.Cut(value, []byte("="))
	if !bytes.Equal(value, valueOf(string(item), len(noise))) {
		r.failf(wrongState, "the value of %.40q has changed", item)
	}
	return string(item)
}

func (r *run) readStore(ctx context.Context, db kv.DB, opts kv.RangeOptions) (items, error) {
	opts.From = model.PrefixEnd([]byte(countersPrefix))
	opts.Limit = 10000
	opts.MaxBytes = 8 << 20
	result, err := db.Range(ctx, opts)
	if err == nil && result.More {
		return nil, errors.New("the store is too large for one read")
	}
	found := items{}
	for _, item := range result.Items {
		if string(item.Key) == consumerkeys.StorePausedKey { // A copy begins with it.
			continue
		}
		found[string(item.Key)] = true
		if !opts.KeysOnly && r.itemOf(item.Value) != string(item.Key) {
			r.failf(wrongState, "%s has the value of another key", item.Key)
		}
	}
	return found, err
}

// readLog is linearizable, because Get asks the leader before it denies an entry.
func (r *run) readLog(ctx context.Context, log *kv.Log) (items, error) {
	found := items{}
	for index := kv.Index(1); ; index++ {
		switch record, err := log.Get(ctx, index); {
		case errors.Is(err, kv.ErrNoEntry):
			return found, nil
		case err != nil:
			return nil, err
		case record.Kind == kv.KindData:
			found[r.itemOf(record.Body)] = true
		}
	}
}

// use reads the watched groups through one node at every level, writes to them, and tries to take their names.
func (r *run) use(m *machine) {
	random := rand.New(rand.NewPCG(r.seed, uint64(m.index)+1))
	levels := []kv.ReadLevel{
		kv.Linearizable, kv.Linearizable, kv.Lease, kv.Local, kv.MaxStaleness(time.Minute), kv.AtLeastRevision(1),
	}
	for ; r.ctx.Err() == nil; time.Sleep(time.Duration(random.IntN(600)) * time.Millisecond) {
		groups, h := r.watchedGroups(), m.host.Load()
		if len(groups) == 0 || h == nil {
			continue
		}
		g := groups[random.IntN(len(groups))]
		ctx, cancel := context.WithTimeout(r.ctx, time.Second)
		db := open(h, g)
		switch random.IntN(6) {
		case 0:
			r.checkNameIsTaken(ctx, m, h, g)
		case 1, 2:
			found, err := r.checkRead(ctx, db, g, kv.RangeOptions{KeysOnly: true})
			if err == nil && len(found) > 0 && r.know(g).watched && r.write(ctx, db, g, 16) == nil {
				r.reach(writtenMeanwhile)
			}
		default:
			_, _ = r.checkRead(ctx, db, g, kv.RangeOptions{KeysOnly: true, Level: levels[random.IntN(len(levels))]})
		}
		cancel()
	}
}

// ensureGroups is a program that creates its groups at each start, and takes ErrGroupExists for success. Its calls
// begin while the node is empty, and last through the restore.
func (r *run) ensureGroups(m *machine, h *kv.Host) {
	if d := r.round.Load(); d == nil || d.group != nil {
		return
	}
	for _, g := range r.allGroups() {
		r.users.Go(func() {
			ctx, cancel := context.WithTimeout(r.ctx, patience)
			defer cancel()
			isEmpty := h.Node().Timeline() == 0
			if r.checkNameIsTaken(ctx, m, h, g) && isEmpty {
				r.reach(earlyCreate)
			}
		})
	}
}

// readLocally reads a node's own replicas after each flush, and so while they catch up.
func (r *run) readLocally(m *machine) {
	for {
		select {
		case <-m.flushed:
		case <-r.ctx.Done():
			return
		}
		time.Sleep(time.Microsecond) // The node applies what it can.
		for _, g := range r.watchedGroups() {
			h := m.host.Load()
			if h == nil {
				break
			}
			if store := h.Store(g.name); store != nil {
				ctx, cancel := context.WithTimeout(r.ctx, time.Microsecond)
				_, _ = r.checkRead(ctx, handle{host: h, db: store}, g, kv.RangeOptions{KeysOnly: true, Level: kv.Local})
				cancel()
			}
		}
	}
}
