package restorer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// A node loads up to maxLoads groups at a time. Together they have at most maxLoadBytes, unless one is alone.
	maxLoads     = 8
	maxLoadBytes = 32 << 20
	// replanInterval is how often a node that has waiting groups looks at its disk and its failed loads again.
	replanInterval = time.Second
)

// reloadPause paces the attempts at a group that fails to load.
var reloadPause = clock.Backoff{First: 500 * time.Millisecond, Max: 30 * time.Second}

// Loader loads the waiting groups that the catalog has planned for a node (docs/internals/adr/0023). Every host runs
// one, so that a node without an archive says so. The exported fields are required.
type Loader struct {
	Node    *instance.Node
	Archive archiver.Options
	Cluster string
	// OnDisk is set if a store's engine keeps its keys on disk.
	OnDisk bool
	Log    *slog.Logger
	// Store returns a handle for a store, or nil if this node has no way to reach it.
	Store func(name string) model.DB
	// Describe answers a node that replaces a group. It must not block.
	Describe func(node.GroupID) witness.Replica
	// Problem receives why a group is not being loaded, or nil.
	Problem func(*string)
	// Finished is signaled, without blocking, when a load has ended.
	Finished chan struct{}

	archive sharedCatalog
	running sync.WaitGroup
	// nodes is the number of the cluster's nodes since the time nodesSince. Run only.
	nodes      int
	nodesSince time.Time

	mu     sync.Mutex
	loads  map[node.GroupID]load
	failed map[node.GroupID]failure
}

// load is a running attempt.
type load struct {
	bytes  uint64
	cancel context.CancelFunc
}

// answer is a catalog.Answer of this node.
type answer struct {
	obstacle catalog.Obstacle
	reason   string
}

// failure is the outcome of a group's last attempt.
type failure struct {
	answer
	pause   time.Duration
	retryAt time.Time
}

// IsLoading reports whether a group must not be opened yet. No load begins once the group is active.
func (l *Loader) IsLoading(id node.GroupID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, loading := l.loads[id]
	return loading
}

// Run follows the catalog until ctx ends.
func (l *Loader) Run(ctx context.Context) {
	l.mu.Lock()
	l.loads = map[node.GroupID]load{}
	l.failed = map[node.GroupID]failure{}
	l.mu.Unlock()
	l.archive.init(l.Archive.Reader(nil))
	l.Node.Witness.DescribeReplicas(l.Describe)
	defer l.Problem(nil)
	defer l.running.Wait()
	if l.Archive.Storage != nil {
		l.running.Go(func() { l.findPostponed(ctx) })
	}
	ended := make(chan struct{}, 1)
	for ctx.Err() == nil {
		changed := l.Node.ClusterChanged()
		var again <-chan time.Time
		if answers, waiting := l.update(ctx, ended); waiting {
			l.report(ctx, answers)
			again = time.After(replanInterval)
		} else {
			l.Problem(nil)
			l.archive.forget()
		}
		select {
		case <-changed:
		case <-ended:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// update starts and cancels loads. It returns the node's answers, and whether any group waits.
func (l *Loader) update(ctx context.Context, ended chan struct{}) (answers map[node.GroupID]answer, waiting bool) {
	groups, self := l.Node.Loader, l.Node.ID()
	var d disk
	if s := groups.State(); slices.ContainsFunc(s.Groups, func(g catalog.Group) bool { return g.Waits() }) {
		d = l.measure(s) // before the lock, since a file system can hang
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := groups.State() // after the lock, for IsLoading
	var bytes uint64
	for id, running := range l.loads {
		bytes += running.bytes
		if g := s.Created(id); g == nil || g.Dropped || !s.Places(g, self) {
			running.cancel()
		}
	}
	maps.DeleteFunc(l.failed, func(id node.GroupID, _ failure) bool { return !s.Created(id).Waits() })
	if !d.measured {
		return nil, false
	}
	p := planLoads(s, self, d, groups.IsLoaded)
	answers = map[node.GroupID]answer{}
	for _, g := range p.refused {
		if _, loading := l.loads[g.ID]; !loading { // Otherwise its own files have taken the room.
			answers[g.ID] = answer{catalog.Full, p.reason}
		}
	}
	for _, g := range p.offered {
		// The pause outlasts the plan, or a group whose loads fail would go back and forth without any.
		if f := l.failed[g.ID]; !time.Now().Before(f.retryAt) {
			l.failed[g.ID] = failure{pause: f.pause}
			answers[g.ID] = answer{obstacle: catalog.NoObstacle}
		}
	}
	for _, g := range p.accepted {
		answers[g.ID] = l.failed[g.ID].answer
	}
	for _, g := range p.accepted {
		if _, loading := l.loads[g.ID]; loading || time.Now().Before(l.failed[g.ID].retryAt) {
			continue
		}
		if len(l.loads) >= maxLoads || (len(l.loads) > 0 && bytes+g.Source.Bytes > maxLoadBytes) {
			break
		}
		bytes += g.Source.Bytes
		l.start(ctx, g, ended)
	}
	return answers, true
}

func (l *Loader) measure(s *catalog.State) disk {
	if len(s.Nodes) != l.nodes {
		l.nodes = len(s.Nodes)
		l.nodesSince = time.Now()
	}
	d := disk{measured: true, storesOnDisk: l.OnDisk, awaitsNodes: time.Since(l.nodesSince) < joinWait}
	d.free, d.total, _ = l.Node.Space() // Without a size, every group seems to fit, and a full disk fails its load.
	return d
}

// start begins to load a group. REQUIRES: mu.
func (l *Loader) start(ctx context.Context, g *catalog.Group, ended chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	l.loads[g.ID] = load{bytes: g.Source.Bytes, cancel: cancel}
	l.running.Go(func() {
		defer cancel()
		err := l.load(ctx, g)
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.loads, g.ID)
		if err == nil {
			delete(l.failed, g.ID)
		} else if ctx.Err() == nil {
			l.noteFailure(g, err)
		}
		for _, signal := range []chan struct{}{ended, l.Finished} {
			select {
			case signal <- struct{}{}:
			default:
			}
		}
	})
}

// noteFailure delays the next attempt at a group. REQUIRES: mu.
func (l *Loader) noteFailure(g *catalog.Group, err error) {
	last, repeated := l.failed[g.ID]
	f := failure{answer: answer{catalog.Failing, err.Error()}, pause: reloadPause.After(last.pause)}
	f.retryAt = time.Now().Add(f.pause)
	switch {
	case isLasting(err) || errors.Is(err, errNoArchive):
		f.obstacle = catalog.Unable
	case errors.Is(err, fs.ErrNoSpace) && !errors.As(err, new(ReadError)):
		f.obstacle = catalog.Full
	}
	if !repeated || last.obstacle != f.obstacle {
		l.Log.Error("a group could not be loaded from the archive; trying again", "group", g.Name, "err", err)
	}
	l.failed[g.ID] = f
}

// report tells the catalog the node's new answers, and the monitor its refusals.
func (l *Loader) report(ctx context.Context, answers map[node.GroupID]answer) {
	groups := l.Node.Loader
	s := groups.State()
	var refused []*catalog.Group
	var news []answer
	ids := map[answer][]node.GroupID{}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		g, a := s.Created(id), answers[id]
		if !g.Waits() {
			continue
		}
		if a.obstacle != catalog.NoObstacle {
			refused = append(refused, g)
		}
		if known := g.Answer(l.Node.ID()); known != nil && known.Obstacle == a.obstacle {
			continue
		}
		if ids[a] == nil {
			news = append(news, a)
		}
		ids[a] = append(ids[a], id)
	}
	var problem *string
	if len(refused) > 0 {
		problem = new(fmt.Sprintf("the node has not loaded %d of its groups from the archive, such as %q: %s",
			len(refused), refused[0].Name, answers[refused[0].ID].reason))
	}
	l.Problem(problem)
	ctx, cancel := context.WithTimeout(ctx, 5*replanInterval)
	defer cancel()
	for _, a := range news {
		if groups.Reply(ctx, a.obstacle, a.reason, ids[a]) != nil {
			return // The next update tries again.
		}
	}
}
