package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Plan describes a run: everything that a seed decides except the order of events. Two runs of one
// plan are identical.
type Plan struct {
	// Seed determines the order of events, network delays, what survives power cuts, and what the
	// clients do.
	Seed uint64
	// Nodes is the number of nodes, 3 or 5.
	Nodes int
	// Spares is the number of extra nodes that may be added.
	Spares int
	// Upgraded is how many founders begin with this release. The others begin with the previous one, which knows only
	// the base format, and then so do the spares.
	Upgraded int `json:",omitempty"`
	// Crowds: puts often reach a node together, so that the leader can pack them (packs_workload.go).
	Crowds bool `json:",omitempty"`
	// Quiet is how long a group is idle before it goes quiet; 0 for the nodes' default.
	Quiet time.Duration
	// Model keeps the store in the model engine, which rolls back at a crash as an on-disk engine
	// does. Otherwise it is kept in B-trees.
	Model bool
	// Length is how long faults go on, in virtual time. Then some of the nodes are healed, and then
	// all.
	Length time.Duration
	// Tick is the resolution of the nodes' timing.
	Tick time.Duration
	// Clients is the number of clients, Think the mean pause between a client's operations, and
	// Keys the number of keys they share.
	Clients int
	Think   time.Duration
	Keys    int
	// Rough starts the faults at once, before the nodes have recognised each other. No disk loses
	// data in such a plan.
	Rough bool
	// Large makes clients write large values, so that segments fill.
	Large bool
	// Tail is how many durable bytes each log caches in memory; 0 for the default, which is more
	// than a run writes.
	Tail int
	// Append is the approximate limit of log bytes in one append message; 0 for the default, which
	// a run never reaches.
	Append uint64
	// Lease is how long followers promise the leader not to vote for another node; 0 disables read
	// leases.
	Lease time.Duration
	// History is how long the store keeps old versions; 0 for the default, which is longer than a run.
	History time.Duration
	// KeepFor is the minimum time for which the log keeps entries; 0 ignores their age.
	KeepFor time.Duration
	// TrimHour is the hour in which old entries are removed: lastHour, or the one after it. 0: any.
	TrimHour int
	// Disk is the size of each node's disk, in bytes, which the log may fill up to fullShare. 0: no
	// bound.
	Disk uint64
	// SmallerDisk is the size of the first node's disk, if that is less than Disk. 0: it is not.
	SmallerDisk uint64
	// Leases: the clients hold leases and write in sessions.
	Leases bool
	// Nested: transactions are nested, once the entry format for that is active.
	Nested bool
	// Counts: transactions also have count comparisons and adds.
	Counts bool
	// Keeps: puts keep the value or the lease of their key, once the entry format for that is active.
	Keeps bool
	// Users: the clients are users, and administrators change what they may do.
	Users bool
	// Owners: leases have owners and users have quotas, once the entry format for that is active.
	Owners bool
	// Acks: the clients choose how appends to the log are acknowledged, and append batches.
	Acks bool
	// Oversized: clients sometimes send a transaction that exceeds the read limit, and is refused.
	Oversized bool
	// Streams says how the clients use streams, if they do.
	Streams StreamPlan
	// Inflight is the limit of bytes in flight to a follower; 0 for the default, which is more than
	// a run writes.
	Inflight uint64
	// Skew is how much faster than true time each node's clock runs, in parts per million.
	Skew []int
	// WrongClock, if not 0, is the only node whose time of day jumps, counted from 1.
	WrongClock int `json:",omitempty"`
	// MinorityFull: the only fault is that disks fill up, and a quorum always has space.
	MinorityFull bool
	// ReturnFull: after the faults, the nodes outside the healed quorum first return with full disks.
	ReturnFull bool
	// Damage: nodes whose disks have lost data come back and repair themselves; see DrawWithDamage.
	Damage bool `json:",omitempty"`
	// Checkpoints: the store's snapshots may be checkpoints, once the entry format for that is active.
	Checkpoints bool `json:",omitempty"`
	// Held is how many entries a model engine holds back at most before it stores some (held.go), or 0.
	Held int `json:",omitempty"`
	// CleanupAge replaces the day after which a small group takes a snapshot, moves its streams and trims its log.
	CleanupAge time.Duration `json:",omitempty"`
	// Network replaces the faults and the clients' own operations; see DrawNetwork.
	Network *NetworkPlan `json:",omitempty"`
	// Profile holds the rates of background faults, and Faults the scheduled ones.
	Profile FaultProfile `json:"Weather"` // the key in saved plans
	Faults  []Fault
}

// FaultProfile holds the rates of the background faults, which can happen throughout a run.
// Probabilities are from 0 to 1.
type FaultProfile struct {
	// Delay is the minimum latency of a frame, and Jitter the most that is added to it. Spike is
	// the probability that a frame takes twenty times as long.
	Delay, Jitter time.Duration
	Spike         float64
	// Drop and Duplicate are probabilities for messages of the control class. Reset is the
	// probability that delivering a frame breaks its connection.
	Drop, Duplicate, Reset float64
	// Lag is the probability that a loop is delayed for up to LagFor after a turn.
	Lag    float64
	LagFor time.Duration
	// Between is the probability that other loops run in the middle of a write or a flush.
	Between float64
	// Slow is the probability that a loop that used the disk waits for up to SlowFor.
	Slow    float64
	SlowFor time.Duration
	// Mute is the probability that a reply to a client is lost.
	Mute float64
	// CutStart is the probability of a power cut during a start, and BadStart that of a disk error.
	CutStart, BadStart float64
	// CutDelicate is the probability of a power cut soon after an irreversible change of files: a
	// truncation, a trim or the installation of a snapshot.
	CutDelicate float64
}

// Fault is a fault that is scheduled for a certain time.
type Fault struct {
	Kind FaultKind
	// At is when the fault starts, and For how long it lasts.
	At, For time.Duration
	// Draw seeds the fault's random choices, such as the node and the file.
	Draw uint64
}

// FaultKind says what goes wrong.
type FaultKind uint8

// The kinds of faults. A seed enables or disables each kind separately.
const (
	PowerCut     FaultKind = iota // a node loses its power
	PowerCutAtIO                  // ... at one of its next writes or flushes
	PowerCutAll                   // all nodes lose their power at once
	KillProcess                   // a node's process is killed; what it wrote is still there
	Pause                         // a node does not run for a while
	CutOneWay                     // frames from one node to another are lost
	HoldOneWay                    // frames from one node to another are held
	Isolate                       // a node is cut off from all others, in both directions
	Split                         // the nodes are partitioned into two sets
	Bridge                        // a partition in which one node still reaches both sides
	ResetLinks                    // the connections between two nodes break
	StallDisk                     // a node's disk hangs for a while
	FillDisk                      // a node's disk is full for a while
	FailWrite                     // a write fails
	FailSync                      // a flush fails, and what it should have written may be gone
	FailRead                      // a read fails
	JumpClock                     // a node's time of day jumps
	HandOver                      // a leader is asked to transfer leadership
	Rot                           // a bit of durable data flips
	Misdirect                     // a write goes to the wrong place
	LoseWrite                     // a write is acknowledged and never done
	Wipe                          // a node comes back with an empty disk
	Starve                        // a loop of a node does not run for a while
	HoldAppends                   // the log entries that a node sends are held, but its other messages are not
	Burst                         // a node is asked for many writes at once
	Strand                        // a leader is sent writes and cut off from the other nodes
	CutClient                     // a client can't reach some of the nodes
	HoldClient                    // a client's requests reach some of the nodes, but the replies are lost
	AddNode                       // a node is to be added, as a learner or a voter
	RemoveNode                    // a member is to be removed
	DemoteNode                    // a voter is to become a learner
	PromoteNode                   // a learner is to become a voter
	ReplaceNode                   // a new node is to replace a member, preferably one that has lost data
	ChangeMany                    // several changes of the membership in one step
	ElectEarly                    // a rival is elected early, and the leader learns of it late
	Freeze                        // a node does not run for a while, and frames to it are held
	Prefer                        // members get different leader priorities
	Lull                          // the clients start no operations for a while
	LoseName                      // a file of a node disappears
	OldDisk                       // a node's disk is replaced by an old copy, under a new directory ID
	RaiseFormat                   // a rolling upgrade to a newer binary, whose entry format is to be activated
	OldProgram                    // a node is started with an older binary that does not support the active format
	Reelect                       // a leader loses its group to another, and leads it again
	Suspend                       // a node's machine is suspended: Go's clock stops, and frames to the node are held
	Overwrite                     // a leader's uncommitted entries are replaced by another leader's, and it leads again
	FillLeader                    // a leader's disk is full for a while, but a quorum has space
	NoFiles                       // a node can open no more files for a while
	AppendBurst                   // the store's leader is asked for many appends to streams at once
	RollBack                      // a node's disk is reset to an earlier copy of itself
	Corrupt                       // files of one node or of all are damaged, and have to be repaired
	LoseDisk                      // a node comes back with an empty disk, and rejoins under its name
	faultKinds
)

// firstSeparateKind is the first of the kinds that are drawn from their own random sources, so that they
// don't change the plans that don't use them.
const firstSeparateKind = RaiseFormat

// firstDamage is the first of the kinds that occur only in plans with Damage.
const firstDamage = AppendBurst + 1

var faultNames = [...]string{
	"power cut",
	"power cut at I/O",
	"power cut of all",
	"process killed",
	"pause",
	"one-way cut",
	"one-way hold",
	"isolation",
	"split",
	"bridge",
	"connections reset",
	"disk stalls",
	"disk full",
	"write fails",
	"sync fails",
	"read fails",
	"clock jumps",
	"hand-over",
	"bit rot",
	"misdirected write",
	"lost write",
	"wipe",
	"loop starved",
	"appends held",
	"burst of writes",
	"leader stranded",
	"client cut off",
	"client's answers held",
	"node added",
	"node removed",
	"node demoted",
	"node promoted",
	"node replaced",
	"several changes",
	"leader usurped",
	"node frozen",
	"preference",
	"lull",
	"name lost",
	"older disk",
	"format raised",
	"older program",
	"leader deposed",
	"machine suspended",
	"leader overwritten",
	"leader's disk full",
	"no more files",
	"burst of appends",
	"disk rolled back",
	"files damaged",
	"disk lost",
}

// String returns the name of the kind.
func (k FaultKind) String() string {
	if int(k) >= len(faultNames) {
		return fmt.Sprintf("fault(%d)", uint8(k))
	}
	return faultNames[k]
}

// pace holds the mean interval between faults of each kind, if it is enabled, and the bounds of
// their duration.
var pace = [faultKinds]struct{ every, least, most time.Duration }{
	PowerCut:     {3 * time.Second, 10 * time.Millisecond, 4 * time.Second},
	PowerCutAtIO: {2 * time.Second, 10 * time.Millisecond, 2 * time.Second},
	PowerCutAll:  {6 * time.Second, 50 * time.Millisecond, time.Second},
	KillProcess:  {3 * time.Second, 10 * time.Millisecond, 2 * time.Second},
	Pause:        {2 * time.Second, 50 * time.Millisecond, 3 * time.Second},
	CutOneWay:    {2 * time.Second, 50 * time.Millisecond, 4 * time.Second},
	HoldOneWay:   {2 * time.Second, 50 * time.Millisecond, 4 * time.Second},
	Isolate:      {3 * time.Second, 200 * time.Millisecond, 6 * time.Second},
	Split:        {3 * time.Second, 200 * time.Millisecond, 5 * time.Second},
	Bridge:       {4 * time.Second, 300 * time.Millisecond, 5 * time.Second},
	ResetLinks:   {time.Second, 0, 0},
	StallDisk:    {3 * time.Second, 100 * time.Millisecond, 4 * time.Second},
	FillDisk:     {4 * time.Second, 100 * time.Millisecond, 3 * time.Second},
	FailWrite:    {5 * time.Second, 100 * time.Millisecond, 2 * time.Second},
	FailSync:     {5 * time.Second, 100 * time.Millisecond, 2 * time.Second},
	FailRead:     {4 * time.Second, 100 * time.Millisecond, 2 * time.Second},
	JumpClock:    {2 * time.Second, 0, 0},
	HandOver:     {time.Second, 0, 0},
	Rot:          {3 * time.Second, 0, 0},
	Misdirect:    {8 * time.Second, 0, 0},
	LoseWrite:    {8 * time.Second, 0, 0},
	Wipe:         {10 * time.Second, 100 * time.Millisecond, time.Second},
	Starve:       {2 * time.Second, 50 * time.Millisecond, 4 * time.Second},
	HoldAppends:  {3 * time.Second, 200 * time.Millisecond, 8 * time.Second},
	Burst:        {time.Second, 0, 0},
	Strand:       {2 * time.Second, 200 * time.Millisecond, 4 * time.Second},
	CutClient:    {2 * time.Second, 50 * time.Millisecond, 4 * time.Second},
	ElectEarly:   {3 * time.Second, 2 * time.Second, 4 * time.Second},
	Reelect:      {4 * time.Second, 4 * time.Second, 6 * time.Second},
	HoldClient:   {2 * time.Second, 50 * time.Millisecond, 4 * time.Second},
	AddNode:      {3 * time.Second, 500 * time.Millisecond, 5 * time.Second},
	RemoveNode:   {4 * time.Second, 500 * time.Millisecond, 5 * time.Second},
	DemoteNode:   {4 * time.Second, 500 * time.Millisecond, 5 * time.Second},
	PromoteNode:  {2 * time.Second, 500 * time.Millisecond, 5 * time.Second},
	ReplaceNode:  {4 * time.Second, 500 * time.Millisecond, 5 * time.Second},
	ChangeMany:   {3 * time.Second, 500 * time.Millisecond, 5 * time.Second},
	Freeze:       {2 * time.Second, 200 * time.Millisecond, 4 * time.Second},
	Overwrite:    {3 * time.Second, 3 * time.Second, 5 * time.Second},
	Suspend:      {2 * time.Second, 200 * time.Millisecond, 4 * time.Second},
	Prefer:       {4 * time.Second, 500 * time.Millisecond, 5 * time.Second},
	Lull:         {3 * time.Second, time.Second, 4 * time.Second},
	LoseName:     {6 * time.Second, 0, 0},
	OldDisk:      {6 * time.Second, 0, 0},
	RaiseFormat:  {4 * time.Second, 500 * time.Millisecond, 4 * time.Second},
	FillLeader:   {4 * time.Second, 3 * time.Second, 8 * time.Second},
	NoFiles:      {2 * time.Second, 100 * time.Millisecond, 4 * time.Second},
	RollBack:     {700 * time.Millisecond, 10 * time.Millisecond, time.Second},
	Corrupt:      {1500 * time.Millisecond, 10 * time.Millisecond, time.Second},
	LoseDisk:     {4 * time.Second, 10 * time.Millisecond, time.Second},
	OldProgram:   {3 * time.Second, 10 * time.Millisecond, 500 * time.Millisecond},
}

// Draw returns the plan of a seed: a random subset of all faults, at random rates.
func Draw(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0x9147))
	p := Plan{Seed: seed, Nodes: 3, Model: r.IntN(2) == 0, Length: between(r, 3*time.Second, 15*time.Second),
		Tick:    [...]time.Duration{10, 20, 25}[r.IntN(3)] * time.Millisecond,
		Clients: 1 + r.IntN(6), Think: between(r, 5*time.Millisecond, 300*time.Millisecond), Keys: 1 + r.IntN(8)}
	if r.IntN(4) == 0 {
		p.Nodes = 5
	}
	p.Large = r.IntN(3) == 0
	p.Skew = make([]int, p.Nodes)
	if r.IntN(2) == 0 {
		for i := range p.Skew {
			p.Skew[i] = r.IntN(2*mostSkew) - mostSkew
		}
	}
	p.Lease = drawLease(seed, p.Skew)
	p.Rough = r.IntN(10) == 0
	p.Profile = drawFaultProfile(r)
	p.Faults = drawFaults(r, p.Length)
	if p.Lease > 0 {
		p.drawScripts(rand.New(rand.NewPCG(seed, 0x9107)))
	}
	p.drawStorage(rand.New(rand.NewPCG(seed, 0xd15c)))
	p.drawLateAnswers(rand.New(rand.NewPCG(seed, 0xde905e)))
	p.drawFormats(rand.New(rand.NewPCG(seed, 0xf0a7)))
	p.drawHistory(rand.New(rand.NewPCG(seed, 0x01d)))
	p.drawSuspends(rand.New(rand.NewPCG(seed, 0x51eeb)))
	p.drawOverwrites(rand.New(rand.NewPCG(seed, 0x4e1a)))
	p.drawRetention(rand.New(rand.NewPCG(seed, 0x4eeb)))
	p.Oversized = rand.New(rand.NewPCG(seed, 0xb16)).IntN(8) == 0
	p.Leases = !p.Rough && rand.New(rand.NewPCG(seed, 0x7e45e)).IntN(4) == 0
	p.Nested = !p.Rough && !p.Leases && rand.New(rand.NewPCG(seed, 0x9e57)).IntN(4) == 0
	p.Acks = rand.New(rand.NewPCG(seed, 0xac4)).IntN(3) == 0
	p.drawSpace(rand.New(rand.NewPCG(seed, 0xf011)))
	p.drawSmallDisks(rand.New(rand.NewPCG(seed, 0xd15c5)))
	p.drawFiles(rand.New(rand.NewPCG(seed, 0xf11e5)))
	p.drawFullReturn(rand.New(rand.NewPCG(seed, 0xf0115)))
	p.drawUsers(rand.New(rand.NewPCG(seed, 0x05e45)))
	p.drawCounts(rand.New(rand.NewPCG(seed, 0xc047)))
	p.drawOwners(rand.New(rand.NewPCG(seed, 0x03e45)))
	p.drawStreams(rand.New(rand.NewPCG(seed, 0x57ea3)))
	p.drawKeeps(rand.New(rand.NewPCG(seed, 0x4ee95)))
	p.Checkpoints = rand.New(rand.NewPCG(seed, 0xc4ec)).IntN(2) == 0
	p.drawHeld(rand.New(rand.NewPCG(seed, 0x4e1d)))
	p.drawCleanup(rand.New(rand.NewPCG(seed, 0xc1ea)))
	p.drawReleases(rand.New(rand.NewPCG(seed, 0x9ac4)))
	if p.Rough {
		p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool {
			return f.Kind.destroysData() || f.Kind.changesMembers()
		})
	}
	if slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind.changesMembers() }) {
		p.Spares = 3
	}
	if r.IntN(3) == 0 {
		p.Quiet = between(r, 100*time.Millisecond, 2*time.Second)
	}
	return p
}

// drawFormats adds upgrades to binaries with newer entry formats, and starts of older binaries, to
// a quarter of the plans.
func (p *Plan) drawFormats(r *rand.Rand) {
	if r.IntN(4) > 0 || p.Rough {
		return
	}
	for k := RaiseFormat; k <= OldProgram; k++ {
		for at := 300 * time.Millisecond; ; {
			at += time.Duration(r.ExpFloat64() * float64(pace[k].every))
			if at >= p.Length {
				break
			}
			p.Faults = append(p.Faults, Fault{
				Kind: k, At: at, For: between(r, pace[k].least, pace[k].most), Draw: r.Uint64(),
			})
		}
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// drawStorage draws the size limits of the logs, and Profile.CutDelicate.
func (p *Plan) drawStorage(r *rand.Rand) {
	p.Tail = [...]int{0, 1, 16 << 10}[r.IntN(3)]
	p.Append = [...]uint64{0, 1, 1 << 10}[r.IntN(3)]
	p.Inflight = [...]uint64{0, 1, 4 << 10}[r.IntN(3)]
	if r.IntN(3) == 0 {
		p.Profile.CutDelicate = 0.5 * r.Float64()
	}
}

// mostSkew is the largest clock skew in plans with read leases, in parts per million. Two clocks
// then drift apart by no more than ClockDrift, a tenth of the lease. Without leases the skew may be
// larger.
const mostSkew = 50_000

// drawLease draws the duration of a plan's read leases. Half of the plans with leases get the
// maximum. In plans without leases it may increase the skew.
func drawLease(seed uint64, skew []int) time.Duration {
	r := rand.New(rand.NewPCG(seed, 0x1ea5e))
	switch r.IntN(4) {
	case 0:
		return electionTimeout
	case 1:
		return 100*time.Millisecond + time.Duration(r.Int64N(int64(electionTimeout-100*time.Millisecond)))
	case 2:
		for i := range skew {
			skew[i] *= 5
		}
	}
	return 0
}

// Busy returns the plan with clients that together start about rate operations per second of
// virtual time, provided that they get replies in time.
func (p Plan) Busy(rate float64) Plan {
	p.Think = max(time.Duration(float64(p.Clients)/rate*float64(time.Second))-meanAnswer, time.Millisecond)
	return p
}

// meanAnswer is the approximate latency of an operation.
const meanAnswer = 30 * time.Millisecond

// drawScripts adds ElectEarly faults to half of the plans with leases, and sets the largest allowed
// clock skew. In half of those plans there are no other faults, because some scripts need every
// message in time.
func (p *Plan) drawScripts(r *rand.Rand) {
	if r.IntN(2) == 0 {
		return
	}
	for i := range p.Skew {
		p.Skew[i] = [...]int{-mostSkew, mostSkew}[r.IntN(2)]
	}
	if r.IntN(2) == 0 {
		p.clearFaults(r)
	}
	p.drawThroughout(ElectEarly, r)
}

// clearFaults removes all faults from the plan.
func (p *Plan) clearFaults(r *rand.Rand) {
	p.Faults = nil
	p.Profile = FaultProfile{
		Delay:   between(r, 20*time.Microsecond, time.Millisecond),
		Jitter:  between(r, 10*time.Microsecond, time.Millisecond),
		LagFor:  p.Profile.LagFor,
		SlowFor: p.Profile.SlowFor,
	}
}

// drawThroughout adds faults of a kind, one after the other.
func (p *Plan) drawThroughout(k FaultKind, r *rand.Rand) {
	for at := 500 * time.Millisecond; at < p.Length; {
		f := Fault{Kind: k, At: at, For: between(r, pace[k].least, pace[k].most), Draw: r.Uint64()}
		p.Faults = append(p.Faults, f)
		at += f.For + time.Duration(r.ExpFloat64()*float64(500*time.Millisecond))
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

func drawFaultProfile(r *rand.Rand) FaultProfile {
	w := FaultProfile{
		Delay:  between(r, 20*time.Microsecond, 5*time.Millisecond),
		Jitter: between(r, 10*time.Microsecond, 10*time.Millisecond),
	}
	some := func(p *float64, most float64) {
		if r.IntN(3) == 0 {
			*p = most * r.Float64() * r.Float64()
		}
	}
	some(&w.Spike, 0.2)
	some(&w.Drop, 0.3)
	some(&w.Duplicate, 0.3)
	some(&w.Reset, 0.02)
	some(&w.Lag, 0.3)
	w.LagFor = between(r, time.Millisecond, 100*time.Millisecond)
	some(&w.Between, 0.5)
	some(&w.Slow, 0.5)
	w.SlowFor = between(r, time.Millisecond, 100*time.Millisecond)
	some(&w.Mute, 0.2)
	some(&w.CutStart, 0.8)
	some(&w.BadStart, 0.8)
	return w
}

func drawFaults(r *rand.Rand, length time.Duration) []Fault {
	var faults []Fault
	share := 0.1 + 0.4*r.Float64() // the fraction of kinds that are enabled
	for k := range firstSeparateKind {
		if r.Float64() > share {
			continue
		}
		p := pace[k]
		rate := 0.3 + 1.5*r.Float64()
		for at := 300 * time.Millisecond; ; {
			at += time.Duration(r.ExpFloat64() * float64(p.every) / rate)
			if at >= length {
				break
			}
			f := Fault{Kind: k, At: at, Draw: r.Uint64()}
			if p.most > 0 {
				f.For = between(r, p.least, p.most)
			}
			faults = append(faults, f)
		}
	}
	slices.SortStableFunc(faults, func(a, b Fault) int { return int(a.At - b.At) })
	return faults
}

// between draws a duration from least to most, roughly uniformly on a logarithmic scale.
func between(r *rand.Rand, least, most time.Duration) time.Duration {
	least = max(least, 1)
	octaves := 0
	for x := least; x < most; x *= 2 {
		octaves++
	}
	d := least
	for range r.IntN(octaves + 1) {
		d *= 2
	}
	return min(d+time.Duration(r.Int64N(int64(d))), most)
}

// String describes the plan in a few lines.
func (p Plan) String() string {
	if p.Network != nil {
		return fmt.Sprintf("seed %d: %d voters and %d learners\n%s", p.Seed, p.Nodes, p.Spares, p.Network)
	}
	var b strings.Builder
	engine := "B-trees"
	if p.Model {
		engine = "model engines"
	}
	if p.holdsCommits() {
		engine += fmt.Sprintf(" that hold %d entries", p.Held)
	}
	spares := ""
	if p.Spares > 0 {
		spares = fmt.Sprintf(" and %d to be added", p.Spares)
	}
	fmt.Fprintf(&b, "seed %d: %d nodes%s over %s, %d clients on %d keys, a pause of %v; ticks of %v; faults for %v\n",
		p.Seed, p.Nodes, spares, engine, p.Clients, p.Keys,
		p.Think.Round(time.Millisecond), p.Tick, p.Length.Round(time.Millisecond))
	fmt.Fprintf(&b,
		"profile: %+v, clocks %v ppm, leases of %v, a history of %v, a log of %v, trimmed at %d, disks of %d bytes, "+
			"the first of %d\n", p.Profile, p.Skew, p.Lease.Round(time.Millisecond), p.History.Round(time.Millisecond),
		p.KeepFor.Round(time.Millisecond), p.TrimHour, p.Disk, p.diskOf(0))
	if p.hasOlderFounder() {
		fmt.Fprintf(&b, "founders with the previous release: %d\n", p.Nodes-p.Upgraded)
	}
	if p.Streams.Count > 0 {
		fmt.Fprintf(&b, "streams: %+v\n", p.Streams)
	}
	for i, f := range p.Faults {
		fmt.Fprintf(&b, "  fault %2d at %8.3fs: %s", i, f.At.Seconds(), f.Kind)
		if f.For > 0 {
			fmt.Fprintf(&b, " for %v", f.For.Round(time.Millisecond))
		}
		b.WriteString("\n")
	}
	return b.String()
}
