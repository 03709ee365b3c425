package kvmachine

import "github.com/ledgerkv/ledgerkv/statemachine"

// A replica must load its snapshot and apply its log, whether or not they fit. So all that it can do is to say what
// it needs before the process is killed.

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
}

// forecasting returns chunks, and has the meter expect what a B-tree will need for them.
func (d *metered) forecasting(chunks statemachine.ChunkSource) statemachine.ChunkSource {
	sized, ok := chunks.(sizedChunks)
	if !ok || d.engine == nil {
		return chunks
	}
	return forecast{sized, d}
}

// forecast extrapolates from the part of a snapshot that is loaded. The snapshot's size alone says little, since small
// keys take several times as much memory.
type forecast struct {
	sizedChunks
	into *metered
}

// Next returns the next chunk. It runs on the goroutine that writes to the engine.
func (f forecast) Next() ([]byte, error) {
	read, total := f.Progress()
	memory, meter := f.into.engine.Memory(), f.into.meter
	loaded := memory.Live + memory.History
	live, history := meter.budget.Data()
	if read > 0 && live+history+loaded > meter.most.Load()/2 { // An earlier sample may not be typical.
		meter.expect(int64(float64(loaded) * float64(max(total, read)) / float64(read)))
	}
	return f.sizedChunks.Next()
}
