package kvmachine

import "github.com/ledgerkv/ledgerkv/statemachine"

// A replica must load its snapshot and apply its log, whether or not they fit. So all that it can do is to free the
// state that a snapshot replaces, and to say what it needs before the process is killed.

// expect reports an overflow if the budget's data can't grow by more bytes.
func (t *Meter) expect(more int64) {
	live, history := t.budget.Data()
	need, most := live+history+more, t.most.Load()
	if most == 0 || need <= most {
		return
	}
	if last := t.reported.Load(); need > last+last/4 && t.reported.CompareAndSwap(last, need) {
		t.overflow(need)
	}
}

// sizedChunks is a snapshot as a node passes it to Restore.
type sizedChunks interface {
	statemachine.ChunkSource
	SkipDigest()
	Progress() (read, total uint64)
	Replaced() statemachine.Machine
	Displace() error
}

// forecasting returns chunks, and has the meter expect what a B-tree will need for them. Call loaded before the
// machine is measured.
func (d *metered) forecasting(chunks statemachine.ChunkSource) (_ statemachine.ChunkSource, loaded func()) {
	sized, ok := chunks.(sizedChunks)
	if !ok || d.engine == nil {
		return chunks, func() {}
	}
	f := &forecast{sizedChunks: sized, into: d}
	if old, ok := sized.Replaced().(embedder); ok {
		f.old = old.base()
	}
	return f, f.end
}

// forecast follows the memory of a snapshot while it is loaded. The snapshot's size alone says little, since small
// keys take several times as much memory.
type forecast struct {
	sizedChunks
	into *metered
	// old is the machine that the snapshot replaces, or nil. unloaded is set once it is freed.
	old      *Machine
	unloaded bool
	// charged is this snapshot's part of Budget.AddLoading.
	charged int64
}

// Next returns the next chunk. It runs on the goroutine that writes to the engine.
func (f *forecast) Next() ([]byte, error) {
	read, total := f.Progress()
	memory, meter := f.into.engine.Memory(), f.into.meter
	loaded := memory.Live + memory.History
	// The new tables are built after the last chunk, so the size of the old ones stands in for theirs.
	replaced, tables := f.oldBytes()
	if err := f.makeRoom(loaded+tables, replaced); err != nil {
		return nil, err
	}
	live, history := meter.budget.Data()
	if read > 0 && live+history-replaced+loaded > meter.most.Load()/2 { // An earlier sample may not be typical.
		meter.expect(int64(float64(loaded)*float64(max(total, read))/float64(read)) + tables - replaced)
	}
	return f.sizedChunks.Next()
}

// oldBytes returns what the budget counts for the replaced machine, and the part of that for its tables.
func (f *forecast) oldBytes() (all, tables int64) {
	if f.old == nil {
		return 0, 0
	}
	memory := MemoryOf(f.old)
	return memory.Live + memory.History, f.old.metered.tables.Load()
}

// makeRoom unloads the replaced machine unless both fit. While they do, it goes on serving reads, and survives a
// failed installation.
func (f *forecast) makeRoom(loaded, replaced int64) error {
	// Reserving the old size from the start frees a large state early, before the heap is at its limit.
	need := max(loaded, replaced)
	if f.unloaded {
		need -= replaced // The budget still counts that as data.
	}
	meter := f.into.meter
	loading := meter.budget.AddLoading(need - f.charged)
	f.charged = need
	live, history := meter.budget.Data()
	tight := meter.tight.Load()
	fits := tight == 0 || live+history+loading < tight
	if fits || f.unloaded || replaced == 0 {
		return nil
	}
	if err := f.Displace(); err != nil {
		return err
	}
	f.old.unload()
	f.unloaded = true
	return nil
}

// end releases what was reserved for the snapshot.
func (f *forecast) end() {
	f.into.meter.budget.AddLoading(-f.charged)
	if f.unloaded {
		f.old.metered.release()
	}
}

// makeRoomForTables is makeRoom for an engine on disk, which has loaded the chunks. Only the tables need memory.
func (d *metered) makeRoomForTables(chunks statemachine.ChunkSource) error {
	sized, ok := chunks.(sizedChunks)
	if !ok || d.meter == nil || d.engine != nil {
		return nil
	}
	replaced, ok := sized.Replaced().(embedder)
	if !ok {
		return nil
	}
	old := replaced.base()
	tables := old.metered.tables.Load()
	live, history := d.meter.budget.Data()
	tight := d.meter.tight.Load()
	// The new tables may be much larger than the old ones, so only old ones that matter little are kept.
	if tight == 0 || tables <= max(freeRecords, (tight-live-history)/8) {
		return nil
	}
	if err := sized.Displace(); err != nil {
		return err
	}
	old.unload()
	old.metered.release()
	return nil
}
