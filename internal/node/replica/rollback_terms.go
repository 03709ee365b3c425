package replica

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"path"
	"slices"
	"sort"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// See docs/internals/format/directory.md, "Terms file".
const (
	termsFileName = "TERMS"
	termsMagic    = "LKVTRM\x00\x01"
	termStartSize = 16
	maxTermStarts = 1024
)

// termHistory remembers where the terms of the committed log begin, also after a trim. It lets a
// leader show a returning replica that the group has lost its entries. Raft loop.
type termHistory struct {
	r *Replica
	// starts has the first committed entry of each term that this replica has seen, in order.
	starts []raft.EntryID
	// saved is the newest term in the file, and seen the commit index at the last update.
	saved raft.Term
	seen  raft.Index
}

// contradict reports whether no log can hold both entries.
func contradict(a, b raft.EntryID) bool {
	return (a.Index <= b.Index && a.Term > b.Term) || (b.Index <= a.Index && b.Term > a.Term)
}

func (h *termHistory) newest() raft.Term {
	if len(h.starts) == 0 {
		return 0
	}
	return h.starts[len(h.starts)-1].Term
}

// update records newly committed terms, and saves the history once the log no longer shows it.
func (h *termHistory) update(current raft.Term) {
	if commit := raft.Index(h.r.progress.commit.Load()); commit != h.seen && h.newest() < current {
		h.seen = commit
		h.extend(commit)
	}
	if h.saved == h.newest() || len(h.starts) < 2 {
		return
	}
	// The oldest term alone is not worth a file.
	i := max(1, sort.Search(len(h.starts), func(i int) bool { return h.starts[i].Term > h.saved }))
	if uint64(h.starts[i].Index) <= h.r.progress.removed.Load() {
		h.save()
	}
}

func (h *termHistory) extend(commit raft.Index) {
	l := h.r.Ledger
	for at := l.BaseID().Index; at <= commit; at++ {
		at += raft.Index(sort.Search(int(commit-at), func(i int) bool {
			term, _ := l.TermAt(at + raft.Index(i)) // 0 if it has just been trimmed
			return term > h.newest()
		}))
		if term, err := l.TermAt(at); err == nil && term > h.newest() {
			h.starts = append(h.starts, raft.EntryID{Index: at, Term: term})
		}
	}
	h.starts = h.starts[max(0, len(h.starts)-maxTermStarts):]
}

// checkFollower handles a response that names an entry of a follower. If the trimmed log contradicts
// that entry, the follower gets a heartbeat with the evidence: only it knows what it has committed.
func (h *termHistory) checkFollower(m *raft.Message) {
	var held raft.EntryID
	switch {
	case m.Type == raft.MsgAppendResp && m.Reject:
		held = m.Hint
	case m.Type == raft.MsgHeartbeatResp && m.Round > 0: // round 0 answers the heartbeat below
		held = m.Last
	}
	r := h.r
	if held.Term == 0 || held.Term >= h.newest() || r.leaderTerm() != m.Term {
		return
	}
	i := slices.IndexFunc(h.starts, func(start raft.EntryID) bool { return contradict(start, held) })
	if i >= 0 && h.starts[i].Index <= r.Ledger.BaseID().Index {
		evidence := raft.Message{Type: raft.MsgHeartbeat, From: m.To, To: m.From, Term: m.Term, Hint: h.starts[i]}
		r.Node.send(r, []raft.Message{evidence})
	}
}

func (h *termHistory) path() string { return path.Join(h.r.Node.GroupDir(h.r.opts.ID), termsFileName) }

func (h *termHistory) header() []byte {
	b := append([]byte(termsMagic), new(h.r.Node.Directory())[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(h.r.opts.ID))
	return binary.LittleEndian.AppendUint64(b, uint64(h.r.Node.Timeline()))
}

// save has the provisioner write the file.
func (h *termHistory) save() {
	h.saved = h.newest()
	le := binary.LittleEndian
	data := h.header()
	for _, start := range h.starts {
		data = le.AppendUint64(le.AppendUint64(data, uint64(start.Index)), uint64(start.Term))
	}
	data = le.AppendUint32(data, crc32.Checksum(data, castagnoli))
	r, name := h.r, h.path()
	r.Node.provisioner.loop.BetweenTurns(func() {
		if r.Failed() {
			return
		}
		if err := fs.WriteFileAtomic(r.Node.Opts.FS, path.Dir(name), name, data); err != nil {
			r.Log.Warn("could not save the terms of trimmed entries", "err", err)
		}
		r.Node.provisioner.loop.Step()
	})
}

// loadTermHistory ignores a file that is unusable or from another timeline: no data depends on it.
func loadTermHistory(r *Replica) termHistory {
	h := termHistory{r: r}
	if r.Ledger.BaseID().Index == 0 {
		return h
	}
	le := binary.LittleEndian
	data, err := fs.ReadFile(r.Node.Opts.FS, h.path())
	end := len(data) - crc32.Size
	if err != nil || end < 0 || le.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return h
	}
	body, ours := bytes.CutPrefix(data[:end], h.header())
	if !ours || len(body)%termStartSize != 0 {
		return h
	}
	for b := range slices.Chunk(body, termStartSize) {
		h.starts = append(h.starts, raft.EntryID{Index: raft.Index(le.Uint64(b)), Term: raft.Term(le.Uint64(b[8:]))})
	}
	h.saved = h.newest()
	return h
}
