package restores

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
)

// step is a part of a restore. A node's requests to its disk and to the archive show which one it has reached.
type step string

const (
	verification step = "the verification"
	recording    step = "the recording"
	download     step = "a download"
	loading      step = "the loading"
	claim        step = "a claim"
	start        step = "the start"
	adoption     step = "the record of a new replica"
	opening      step = "the opening"
	success      step = "the call's success"
	founding     step = "the founder's download"
	commitPoint  step = "the founder's commit point"
	catalogStart step = "the catalog's start"
	listing      step = "the listing"
	firstBackup  step = "the first backup"
	anyWrite     step = "any change of a disk"
)

var (
	groupSteps   = []step{verification, recording, download, loading, claim, start, adoption, opening, success}
	clusterSteps = []step{
		founding, commitPoint, catalogStart, listing, download, loading, claim, start, adoption, opening, firstBackup, anyWrite,
	}
)

// fault is what happens to the node that has reached a step, or around it.
type fault string

const (
	powerCut         fault = "a power cut"
	blackout         fault = "a power cut of all nodes"
	nodeLoss         fault = "the loss of the node"
	diskLoss         fault = "the loss of the disk"
	founderLoss      fault = "the loss of the founder's disk"
	isolation        fault = "a partition"
	founderIsolation fault = "a partition around the founder"
	oneWayCut        fault = "a partition in one direction"
	fullDisk         fault = "a full disk"
	littleRoom       fault = "a nearly full disk"
	outage           fault = "an outage of the archive"
	readsFail        fault = "failing reads"
	othersCantRead   fault = "failing reads on the other nodes"
	noneCanRead      fault = "failing reads on all nodes"
	readsAreSlow     fault = "slow reads"
	readsAreWrong    fault = "damaged reads"
	allReadWrong     fault = "damaged reads on all nodes"
	drop             fault = "a drop"
	create           fault = "a create of the name"
	secondLoss       fault = "a second loss of all disks"
)

var anyFaults = []fault{
	powerCut, powerCut, powerCut, blackout, nodeLoss, diskLoss, isolation, isolation, oneWayCut, fullDisk, littleRoom,
	outage, readsFail, othersCantRead, noneCanRead, readsAreSlow, readsAreWrong, allReadWrong, drop,
}

// trap starts a fault when a node reaches a step.
type trap struct {
	step  step
	fault fault
	// skip is how many of the step's requests pass first.
	skip  int
	lasts time.Duration
}

// strike is a trap that a node has run into.
type strike struct {
	trap
	victim *machine
}

// round is one restore, with its traps.
type round struct {
	// group is the one that RestoreGroup creates, or nil if the cluster is restored.
	group   *group
	strikes chan strike
	// swapping is nil unless the group replaces another.
	swapping *swapping
	// calls counts the operator's calls that have yet to return.
	calls atomic.Int32

	mu    sync.Mutex
	traps []trap
	// seen has the steps that any node has reached.
	seen map[step]bool
	// loaded has the nodes that have loaded a group, and begun those that have yet to record one in their node file.
	loaded, begun map[*machine]bool
	// founder is the first node that has reached the commit point.
	founder *machine
}

func newRound(g *group, traps []trap) *round {
	return &round{
		group: g, traps: slices.Clone(traps), strikes: make(chan strike, len(traps)),
		seen: map[step]bool{}, loaded: map[*machine]bool{}, begun: map[*machine]bool{},
	}
}

func (d *round) forgetProgress() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.seen)
	clear(d.loaded)
	clear(d.begun)
	d.founder = nil
}

func (r *run) drawTraps(steps []step, faults []fault) (traps []trap) {
	for range 1 + r.random.IntN(4) {
		t := trap{step: pick(r, steps...), fault: pick(r, faults...)}
		t.lasts = r.upTo(pick(r, time.Second, 5*time.Second, 15*time.Second))
		switch t.step {
		case success:
			t.fault = pick(r, t.fault, nodeLoss, diskLoss)
		case verification, founding, firstBackup, catchUp, lastBackup, removal:
			t.skip = r.random.IntN(2)
		case swapped: // It comes only once.
		case anyWrite:
			t.fault = fullDisk
			t.skip = r.random.IntN(pick(r, 100, 400, 1200))
		default:
			t.skip = r.random.IntN(pick(r, 1, 4, 12))
		}
		traps = append(traps, t)
	}
	return traps
}

// arrive notes a step, and returns the faults that strike. REQUIRES: mu.
func (d *round) arrive(m *machine, s step) (struck []fault) {
	if d.swapping != nil && !d.seen[s] {
		d.swapping.tenant.stir()
	}
	d.seen[s] = true
	if m.host.Load() == nil { // kvtest requires that a node opens.
		return nil
	}
	var left []trap
	for _, t := range d.traps {
		if t.step == s {
			t.skip--
		}
		if t.skip >= 0 {
			left = append(left, t)
			continue
		}
		d.strikes <- strike{t, m}
		struck = append(struck, t.fault)
	}
	d.traps = left
	return struck
}

// observe calls note with the round locked, if there is one.
func (r *run) observe(note func(*round)) {
	if d := r.round.Load(); d != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		note(d)
	}
}

// observeDisk starts the faults of a disk that can't wait for the test's goroutine.
func (r *run) observeDisk(m *machine, files *disk.Disk, op disk.Op) {
	if op.Kind < disk.OpWrite {
		return
	}
	r.observe(func(d *round) {
		var struck []fault
		if s := d.stepOf(m, op); s != "" {
			struck = d.arrive(m, s)
		}
		if s := d.swapStepOf(m, op); s != "" {
			struck = append(struck, d.arrive(m, s)...)
		}
		struck = append(struck, d.arrive(m, anyWrite)...)
		if slices.Contains(struck, powerCut) || slices.Contains(struck, blackout) {
			files.Halt()
		}
		if slices.Contains(struck, fullDisk) {
			files.SetCapacity(1)
		}
		if op.Kind == disk.OpDatasync && strings.Contains(op.Path, datadir.GroupsDir) {
			select {
			case m.flushed <- struct{}{}:
			default:
			}
		}
	})
}

// stepOf returns the step to which a change of a disk belongs, or "". REQUIRES: mu.
func (d *round) stepOf(m *machine, op disk.Op) step {
	staged := func(name, prefix string) bool { return strings.Contains(name, datadir.StagingDir+"/"+prefix) }
	name := path.Base(op.Path)
	isIdentity := strings.HasPrefix(name, datadir.NodeFile) || strings.HasPrefix(name, identity.FileName)
	inCatalog := strings.Contains(op.Path, "/"+datadir.CatalogDir+"/")
	switch {
	case staged(op.To, "loaded-"):
		d.loaded[m] = true
		return claim
	case d.begun[m] && strings.HasPrefix(name, datadir.NodeFile):
		d.begun[m] = false
		return adoption
	case staged(op.Path, "loading-"):
		return loading
	case staged(op.Path, "loaded-"):
		d.begun[m] = d.begun[m] || staged(op.To, "group-")
		return start
	case staged(op.Path, "group-"), d.seen[start] && (isIdentity || op.Kind == disk.OpMkdir):
		return opening
	case !d.seen[listing] && (staged(op.Path, "postponed") || (d.seen[commitPoint] && isIdentity)):
		d.founder = cmp.Or(d.founder, m)
		return commitPoint
	case !inCatalog:
		return ""
	case d.loaded[m] && !d.seen[start]:
		return claim
	case d.seen[verification] && !d.seen[loading]:
		return recording
	case d.seen[commitPoint] && !d.seen[catalogStart] && op.Kind == disk.OpDatasync && m != d.founder &&
		strings.HasSuffix(name, ".seg"):
		return catalogStart
	case d.seen[commitPoint] && !d.seen[loading]:
		return listing
	}
	return ""
}

// callKey marks the context of RestoreGroup.
type callKey struct{}

func (r *run) observeDownload(ctx context.Context, m *machine) {
	r.observe(func(d *round) {
		switch {
		case ctx.Value(callKey{}) != nil:
			d.arrive(m, verification)
		case d.seen[recording] || d.seen[listing]:
			d.arrive(m, download)
		case d.group == nil:
			d.arrive(m, founding)
		}
	})
}

func (r *run) observeUpload(m *machine, name string) {
	r.observe(func(d *round) {
		if d.seen[commitPoint] && strings.HasPrefix(name, "manifests/") {
			d.arrive(m, firstBackup)
		}
		if s := d.uploadStep(m); s != "" {
			d.arrive(m, s)
		}
	})
}

// repair is a step of the test's goroutine that is due at a time.
type repair struct {
	at time.Time
	do func()
}

func (r *run) after(wait time.Duration, do func()) {
	r.repairs = append(r.repairs, repair{time.Now().Add(wait), do})
	slices.SortStableFunc(r.repairs, func(a, b repair) int { return a.at.Compare(b.at) })
}

// endure injects the round's faults until they have ended, and the restore is done or has had its time.
func (r *run) endure(d *round, isDone func() bool) {
	const (
		limit = 45 * time.Second
		// grace lets the steps come that follow the restore, such as its first backup.
		grace = 3 * time.Second
	)
	began := time.Now()
	for busyAt := began; time.Since(busyAt) < grace || len(d.strikes) > 0; {
		wait := 250 * time.Millisecond
		if len(r.repairs) > 0 {
			wait = min(wait, time.Until(r.repairs[0].at))
		}
		if wait <= 0 {
			next := r.repairs[0]
			r.repairs = r.repairs[1:]
			next.do()
			continue
		}
		select {
		case s := <-d.strikes:
			r.inject(d, s)
		case <-time.After(wait):
		}
		if len(r.repairs) > 0 || d.calls.Load() > 0 || (time.Since(began) < limit && !isDone()) {
			busyAt = time.Now()
		}
	}
	r.observe(func(d *round) { d.traps = nil })
	if len(d.strikes) > 0 || len(r.repairs) > 0 {
		r.endure(d, isDone)
	}
	r.round.Store(nil)
	r.logf("the faults have ended")
}

func (r *run) inject(d *round, s strike) {
	m := s.victim
	if meant, ok := map[fault]fault{founderLoss: diskLoss, founderIsolation: isolation}[s.fault]; ok {
		r.reach(string(s.fault))
		r.observe(func(d *round) { m = cmp.Or(d.founder, m) })
		s.fault = meant
	}
	if meant, ok := map[fault]fault{callerCrash: powerCut, callerIsolation: isolation}[s.fault]; ok {
		r.reach(string(s.fault))
		m = d.swapping.caller
		s.fault = meant
	}
	if (s.fault == nodeLoss || s.fault == diskLoss) && r.hasLostNode {
		s.fault = powerCut // A group of three survives only one.
	}
	if s.fault == nodeLoss || s.fault == diskLoss {
		r.mayNeedOperator = r.needsFounder(m)
	}
	r.logf("%s reaches %s: %s (%s), for %v", s.victim.name, s.step, s.fault, m.name, s.lasts)
	r.reach("a fault at " + string(s.step))
	r.reach(string(s.fault))
	switch s.fault {
	case powerCut:
		r.cutPower(s.lasts, m)
	case blackout:
		r.cutPower(s.lasts, r.running()...)
	case nodeLoss:
		r.hasLostNode = true
		m.lost = true
		r.crash(m)
	case diskLoss:
		r.hasLostNode = true
		r.cutPower(s.lasts, m)
		r.cluster.Wipe(m.index)
	case isolation:
		r.cluster.Isolate(m.index)
		r.after(s.lasts, r.cluster.Heal)
	case oneWayCut:
		r.cluster.Cut(m.index, (m.index+1+r.random.IntN(len(r.nodes)-1))%len(r.nodes))
		r.after(s.lasts, r.cluster.Heal)
	case storeCutOff:
		r.cutOffStore(d.swapping)
		r.after(s.lasts, r.cluster.Heal)
	case rival:
		r.startRival(d)
	case fullDisk:
		r.cluster.FillDisk(m.index)
		r.after(s.lasts, func() { r.free(m) })
	case littleRoom:
		m.disk.SetCapacity(m.disk.Used() + r.random.Uint64N(4*segmentSize))
		r.after(s.lasts, func() { r.free(m) })
	case drop, create:
		r.meddle(d, s.fault)
	case secondLoss:
		r.observe(func(d *round) {
			if d.seen[download] && !d.seen[start] {
				r.reach(lostWhileWaiting)
			}
		})
		r.loseAllDisks(pick(r, 0, r.upTo(3*time.Second)))
	default:
		r.impairArchive(s)
	}
}

func (r *run) cutPower(lasts time.Duration, nodes ...*machine) {
	for _, m := range nodes {
		r.crash(m)
		r.after(lasts, func() { r.start(m) })
	}
}

func (r *run) impairArchive(s strike) {
	state := map[fault]int32{
		outage: unreachable, readsFail: failingReads, othersCantRead: failingReads, noneCanRead: failingReads,
		readsAreSlow: slowReads, readsAreWrong: damagedReads, allReadWrong: damagedReads, ownOutage: unreachable,
	}[s.fault]
	for _, m := range r.nodes {
		affected := m == s.victim
		switch s.fault {
		case outage, noneCanRead, allReadWrong:
			affected = true
		case othersCantRead:
			affected = !affected
		}
		if affected {
			m.archive.Store(state)
			r.after(s.lasts, func() { m.archive.Store(working) })
		}
	}
}
